/* A PKCS#11 module with one token, `hall`, whose PIN is 1234 and whose cipher copies its input.
 *
 * It appends its calls to the file that HSM_CALLS names. The file that HSM_STATE names may say `final`: one try is left,
 * or `away`: logins fail for another reason than their PIN. Numbers and layouts are those of PKCS#11 2.40. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef unsigned long ulong;

enum { OK = 0, DEVICE_ERROR = 0x30, PIN_INCORRECT = 0xa0 };
enum { TOKEN_INITIALIZED = 0x400, USER_PIN_FINAL_TRY = 0x20000 };

struct token_info {
    char label[32], manufacturer[32], model[16], serial[16];
    ulong flags;
};

static ulong note(const char *call, ulong result) {
    FILE *file = fopen(getenv("HSM_CALLS"), "a");
    fprintf(file, "%s\n", call);
    fclose(file);
    return result;
}

static int is(const char *state) {
    char found[16] = "";
    FILE *file = fopen(getenv("HSM_STATE"), "r");
    if (file) {
        fgets(found, sizeof found, file);
        fclose(file);
    }
    return strcmp(found, state) == 0;
}

static ulong nothing(void) { return OK; }
static ulong initialize(void *arguments) { return note("initialize", OK); }
static ulong finalize(void *reserved) { return note("finalize", OK); }

static ulong get_slot_list(unsigned char with_token, ulong *slots, ulong *count) {
    if (slots) slots[0] = 0;
    *count = 1;
    return OK;
}

static ulong get_token_info(ulong slot, struct token_info *info) {
    memset(info, ' ', sizeof *info);
    memcpy(info->label, "hall", 4);
    info->flags = TOKEN_INITIALIZED | (is("final") ? USER_PIN_FINAL_TRY : 0);
    return OK;
}

static ulong open_session(ulong slot, ulong flags, void *application, void *notify, ulong *session) {
    *session = 1;
    return OK;
}

static ulong login(ulong session, ulong user, const char *pin, ulong length) {
    if (is("away")) return DEVICE_ERROR;
    if (length == 4 && memcmp(pin, "1234", 4) == 0) return note("accepted", OK);
    return note("refused", PIN_INCORRECT);
}

static ulong keys_left;

static ulong find_objects_init(ulong session, void *attributes, ulong count) {
    keys_left = 1;
    return OK;
}

static ulong find_objects(ulong session, ulong *objects, ulong most, ulong *count) {
    objects[0] = 1;
    *count = keys_left;
    keys_left = 0;
    return OK;
}

static ulong copy(ulong session, const char *input, ulong length, char *output, ulong *written) {
    if (output) memcpy(output, input, length);
    *written = length;
    return OK;
}

static struct {
    unsigned char major, minor;
    void *functions[68];
} list = {2, 40, {
    [0] = initialize, [1] = finalize, [4] = get_slot_list, [6] = get_token_info, [12] = open_session,
    [13] = nothing /* C_CloseSession */, [18] = login, [19] = nothing /* C_Logout */, [26] = find_objects_init,
    [27] = find_objects, [28] = nothing /* C_FindObjectsFinal */, [29] = nothing /* C_EncryptInit */, [30] = copy,
    [33] = nothing /* C_DecryptInit */, [34] = copy,
}};

ulong C_GetFunctionList(void **found) {
    *found = &list;
    return OK;
}
