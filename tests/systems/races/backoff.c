/* A correct spin lock, whose waiter counts its laps, as the senders of Rust's channels do. */

#include <immintrin.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_int is_taken;
static int count;

static void *add(void *unused) {
    volatile unsigned long laps = 0;
    while (atomic_exchange(&is_taken, 1)) {
        _mm_pause();
        laps++;
    }
    count++;
    atomic_store(&is_taken, 0);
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
    return count != 2;
}
