/* Two threads add to a plain integer, with no atomic instruction in the window. */

#include <pthread.h>
#include <stdio.h>

static volatile int count;

static void *add(void *unused) {
    /* This instruction has more rounds than a case has steps. */
    char buffer[1 << 16], *start = buffer;
    size_t size = sizeof buffer;
    __asm__ volatile("rep stosb" : "+D"(start), "+c"(size) : "a"(0) : "memory");

    for (int round = 0; round < 100; round++) {
        count++;
    }
    return unused;
}

int main(void) {
    pthread_t threads[2];
    for (int index = 0; index < 2; index++) {
        pthread_create(&threads[index], NULL, add, NULL);
    }
    for (int index = 0; index < 2; index++) {
        pthread_join(threads[index], NULL);
    }

    if (count != 200) {
        fputs("an update was lost\n", stderr);
    }
    return count != 200;
}
