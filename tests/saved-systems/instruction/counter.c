/* For each connection, two threads add to a counter. The additions are not atomic. */

#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

static atomic_int count;

static void *add(void *unused) {
    /* A stop is counted from the latest system call, so this keeps the C library out of it. */
    sched_yield();
    int before = atomic_load(&count);
    atomic_exchange(&count, before + 1);
    return unused;
}

int main(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 8)) {
        perror("listen");
        return 2;
    }

    for (int expected = 2;; expected += 2) {
        int connection = accept(listener, NULL, NULL);
        pthread_t threads[2];
        for (int index = 0; index < 2; index++) {
            pthread_create(&threads[index], NULL, add, NULL);
        }
        for (int index = 0; index < 2; index++) {
            pthread_join(threads[index], NULL);
        }

        if (count != expected) {
            fputs("an update was lost\n", stderr);
            return 1;
        }
        dprintf(connection, "%d\n", expected);
        close(connection);
    }
}
