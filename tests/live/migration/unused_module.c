/* A module that writes state of its own into every snapshot, as the search module does. UNUSED.SET makes a key of its type. */
typedef struct {
    unsigned long version;
    void *rdb_load, *rdb_save, *aof_rewrite, *mem_usage, *digest, *free, *aux_load, *aux_save;
    int aux_save_triggers;
} TypeMethods;

static void (*SetModuleAttribs)(void *ctx, const char *name, int version, int api_version);
static void *(*CreateDataType)(void *ctx, const char *name, int encoding, TypeMethods *methods);
static int (*CreateCommand)(void *ctx, const char *name, void *function, const char *flags, int first, int last, int step);
static void (*SaveUnsigned)(void *io, unsigned long value);
static unsigned long (*LoadUnsigned)(void *io);
static void *(*OpenKey)(void *ctx, void *name, int mode);
static void (*CloseKey)(void *key);
static int (*ModuleTypeSetValue)(void *key, void *type, void *value);
static int (*ReplyWithLongLong)(void *ctx, long long value);
static void *type;

enum { TYPE_METHODS_VERSION = 2, BEFORE_KEYS = 1, WRITE = 2 };

static void save(void *io) { SaveUnsigned(io, 1); }
static void *load_value(void *io) { return (void *)LoadUnsigned(io); }
static int load_state(void *io) { return LoadUnsigned(io) != 1; }
static void free_value(void) {}

static int set(void *ctx, void **argv) {
    void *key = OpenKey(ctx, argv[1], WRITE);
    ModuleTypeSetValue(key, type, &type);
    CloseKey(key);
    return ReplyWithLongLong(ctx, 1);
}

#define IMPORT(name) ((int (*)(const char *, void *))ctx[0])("RedisModule_" #name, &name)

int RedisModule_OnLoad(void **ctx) {
    IMPORT(SetModuleAttribs), IMPORT(CreateDataType), IMPORT(CreateCommand), IMPORT(SaveUnsigned), IMPORT(LoadUnsigned);
    IMPORT(OpenKey), IMPORT(CloseKey), IMPORT(ModuleTypeSetValue), IMPORT(ReplyWithLongLong);
    SetModuleAttribs(ctx, "unused", 1, 1);
    TypeMethods methods = {TYPE_METHODS_VERSION, load_value, save, 0, 0, 0, free_value, load_state, save, BEFORE_KEYS};
    type = CreateDataType(ctx, "unused-ty", 0, &methods);
    return CreateCommand(ctx, "unused.set", set, "write", 1, 1, 1);
}
