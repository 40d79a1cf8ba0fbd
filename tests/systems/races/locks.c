/* Two threads clear a large buffer each, and then lose an update between two locks. */

#include <pthread.h>
#include <stdio.h>
#include <string.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char buffers[2][1 << 20];
static int count;

static void *add(void *buffer) {
    memset(buffer, 1, sizeof buffers[0]);

    pthread_mutex_lock(&lock);
    int seen = count;
    pthread_mutex_unlock(&lock), pthread_mutex_lock(&lock); /* the window */
    count = seen + 1;
    pthread_mutex_unlock(&lock);
    return NULL;
}

int main(void) {
    pthread_t threads[2];
    for (int index = 0; index < 2; index++) {
        pthread_create(&threads[index], NULL, add, buffers[index]);
    }
    for (int index = 0; index < 2; index++) {
        pthread_join(threads[index], NULL);
    }

    if (count != 2) {
        fputs("an update was lost\n", stderr);
    }
    return count != 2;
}
