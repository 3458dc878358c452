/* Preloaded into llama-server, this makes inference go bad while /health goes on answering.
 *
 * The file that DECODE_FAULT_FILE names holds an order such as "hang 0 a1b2": the fault, the milliseconds
 * of a delay, and any word that makes the order unique. A process ignores the order that it finds at its
 * start, so a new engine is healthy.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ORDER_SIZE = 128, COMPUTE_ERROR = -3 };

/* It is passed by value, so it must have the size of llama_batch. */
struct batch {
    int32_t tokens;
    void *arrays[6];
};

static char order_at_start[ORDER_SIZE];

static void read_order(char *order) {
    const char *path = getenv("DECODE_FAULT_FILE");
    FILE *file = path ? fopen(path, "r") : NULL;
    if (!file || !fgets(order, ORDER_SIZE, file)) order[0] = '\0';
    if (file) fclose(file);
}

__attribute__((constructor)) static void remember_order(void) {
    read_order(order_at_start);
}

/* Carries out the order. Returns whether this step is to fail. */
static int strike(void) {
    char order[ORDER_SIZE];
    char fault[ORDER_SIZE] = "";
    unsigned milliseconds = 0;
    read_order(order);
    if (strcmp(order, order_at_start) != 0) sscanf(order, "%s %u", fault, &milliseconds);

    while (strcmp(fault, "hang") == 0) pause();
    if (strcmp(fault, "slow") == 0) usleep(milliseconds * 1000);
    return strcmp(fault, "fail") == 0;
}

/* llama-server 1.0.0 calls this in place of llama_decode. */
int32_t llama_process(void *context, int type, void *batch) {
    if (strike()) return COMPUTE_ERROR;
    int32_t (*process)(void *, int, void *) = dlsym(RTLD_NEXT, "llama_process");
    return process(context, type, batch);
}

int32_t llama_decode(void *context, struct batch batch) {
    if (strike()) return COMPUTE_ERROR;
    int32_t (*decode)(void *, struct batch) = dlsym(RTLD_NEXT, "llama_decode");
    return decode(context, batch);
}
