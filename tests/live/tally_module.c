/* A module that the toolkit does not know: TALLY.ADD key n adds to a sum and counts the calls, TALLY.GET key returns both.
 *
 * With a negative sum, the two numbers are saved in an order that each load turns round, as from a hash table. With a sum of 13,
 * a load forgets the count. */
#include <stdlib.h>

typedef struct { long long sum, count, is_turned; } Tally;
typedef struct {
    unsigned long version;
    void *rdb_load, *rdb_save, *aof_rewrite, *mem_usage, *digest, *free;
} TypeMethods;

static void (*SetModuleAttribs)(void *ctx, const char *name, int version, int api_version);
static void *(*CreateDataType)(void *ctx, const char *name, int encoding, TypeMethods *methods);
static int (*CreateCommand)(void *ctx, const char *name, void *function, const char *flags, int first, int last, int step);
static void (*SaveSigned)(void *io, long value);
static long (*LoadSigned)(void *io);
static void *(*OpenKey)(void *ctx, void *name, int mode);
static void (*CloseKey)(void *key);
static void *(*ModuleTypeGetValue)(void *key);
static int (*ModuleTypeSetValue)(void *key, void *type, void *value);
static int (*StringToLongLong)(void *text, long long *value);
static int (*ReplicateVerbatim)(void *ctx);
static int (*ReplyWithArray)(void *ctx, long length);
static int (*ReplyWithLongLong)(void *ctx, long long value);
static void *type;

enum { TYPE_METHODS_VERSION = 1, READ = 1, WRITE = 2, FORGETFUL = 13 };

static void save(void *io, Tally *tally) {
    SaveSigned(io, tally->is_turned ? tally->count : tally->sum);
    SaveSigned(io, tally->is_turned ? tally->sum : tally->count);
}

static void *load(void *io) {
    long first = LoadSigned(io), second = LoadSigned(io);
    Tally *tally = malloc(sizeof(Tally));
    *tally = second < 0 ? (Tally){second, first, 0} : (Tally){first, first == FORGETFUL ? 0 : second, first < 0};
    return tally;
}

static int add(void *ctx, void **argv) {
    void *key = OpenKey(ctx, argv[1], READ | WRITE);
    Tally *tally = ModuleTypeGetValue(key);
    if (!tally) ModuleTypeSetValue(key, type, tally = calloc(1, sizeof(Tally)));
    long long amount = 0;
    StringToLongLong(argv[2], &amount);
    tally->sum += amount, tally->count++;
    CloseKey(key);
    ReplicateVerbatim(ctx);
    return ReplyWithLongLong(ctx, tally->sum);
}

static int get(void *ctx, void **argv) {
    void *key = OpenKey(ctx, argv[1], READ);
    Tally *tally = key ? ModuleTypeGetValue(key) : 0;
    ReplyWithArray(ctx, tally ? 2 : 0);
    if (tally) ReplyWithLongLong(ctx, tally->sum), ReplyWithLongLong(ctx, tally->count), CloseKey(key);
    return 0;
}

#define IMPORT(name) ((int (*)(const char *, void *))ctx[0])("RedisModule_" #name, &name)

int RedisModule_OnLoad(void **ctx) {
    IMPORT(SetModuleAttribs), IMPORT(CreateDataType), IMPORT(CreateCommand), IMPORT(SaveSigned);
    IMPORT(LoadSigned), IMPORT(OpenKey), IMPORT(CloseKey), IMPORT(ModuleTypeGetValue), IMPORT(ModuleTypeSetValue);
    IMPORT(StringToLongLong), IMPORT(ReplicateVerbatim), IMPORT(ReplyWithArray), IMPORT(ReplyWithLongLong);
    SetModuleAttribs(ctx, "tally", 1, 1);
    TypeMethods methods = {TYPE_METHODS_VERSION, load, save, 0, 0, 0, free};
    type = CreateDataType(ctx, "tally-sum", 0, &methods);
    return CreateCommand(ctx, "tally.add", add, "write", 1, 1, 1) || CreateCommand(ctx, "tally.get", get, "readonly", 1, 1, 1);
}
