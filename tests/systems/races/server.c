/* Four workers number the connections. Each lets go of the lock between its read and its write. */

#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int listener, count;

static void *work(void *unused) {
    for (;;) {
        int connection = accept(listener, NULL, NULL);

        pthread_mutex_lock(&lock);
        int seen = count;
        pthread_mutex_unlock(&lock), pthread_mutex_lock(&lock); /* the window */
        if (count++ != seen) {
            fputs("two connections have one number\n", stderr);
            exit(1);
        }
        pthread_mutex_unlock(&lock);

        send(connection, "ok\n", 3, MSG_NOSIGNAL);
        close(connection);
    }
    return unused;
}

int main(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 8)) {
        perror("listen");
        return 2;
    }

    pthread_t thread;
    for (int index = 0; index < 3; index++) {
        pthread_create(&thread, NULL, work, NULL);
    }
    work(NULL);
}
