/* Stands in for RediSearch: some of its commands with their ACL categories (src/module.c of v8.0.1). Each replies OK. */
static void (*SetModuleAttribs)(void *ctx, const char *name, int version, int api_version);
static int (*CreateCommand)(void *ctx, const char *name, void *function, const char *flags, int first, int last, int step);
static void *(*GetCommand)(void *ctx, const char *name);
static int (*AddACLCategory)(void *ctx, const char *name);
static int (*SetCommandACLCategories)(void *command, const char *categories);
static int (*ReplyWithSimpleString)(void *ctx, const char *text);

static int reply(void *ctx) { return ReplyWithSimpleString(ctx, "OK"); }

static int add(void *ctx, const char *name, const char *flags, const char *categories) {
    return CreateCommand(ctx, name, reply, flags, 0, 0, 0) || SetCommandACLCategories(GetCommand(ctx, name), categories);
}

#define IMPORT(name) ((int (*)(const char *, void *))ctx[0])("RedisModule_" #name, &name)

int RedisModule_OnLoad(void **ctx) {
    IMPORT(SetModuleAttribs), IMPORT(CreateCommand), IMPORT(GetCommand), IMPORT(AddACLCategory);
    IMPORT(SetCommandACLCategories), IMPORT(ReplyWithSimpleString);
    SetModuleAttribs(ctx, "search", 1, 1);
    return AddACLCategory(ctx, "search") ||
           add(ctx, "FT._LIST", "readonly", "search slow admin") ||
           add(ctx, "FT.DROPINDEX", "write", "search write slow dangerous") ||
           add(ctx, "FT.DROP", "write", "search write slow dangerous") ||
           add(ctx, "FT.TAGVALS", "readonly", "search read slow dangerous") ||
           add(ctx, "FT.CONFIG", "readonly", "search admin");
}
