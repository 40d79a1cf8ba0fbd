/* Two threads want one seat. The check is a plain load, so the loser passes no breakpoint. */

#include <pthread.h>
#include <stdatomic.h>

static atomic_int booked;

static void *book(void *unused) {
    if (atomic_load(&booked) == 0) {
        atomic_fetch_add(&booked, 1);
    }
    return unused;
}

int main(void) {
    pthread_t threads[2];
    for (int index = 0; index < 2; index++) {
        pthread_create(&threads[index], NULL, book, NULL);
    }
    for (int index = 0; index < 2; index++) {
        pthread_join(threads[index], NULL);
    }
    return booked != 1;
}
