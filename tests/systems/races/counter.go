// In each round, two goroutines load a counter and then store it, without a system call between.
package main

import (
	"sync"
	"sync/atomic"
	"time"
)

const rounds = 100

var count atomic.Int32

func add(done *sync.WaitGroup) {
	defer done.Done()
	old := count.Load()
	count.Store(old + 1) // the window ends here
}

func main() {
	for round := 0; round < rounds; round++ {
		var done sync.WaitGroup
		done.Add(2)
		go add(&done)
		go add(&done)
		done.Wait()
		time.Sleep(time.Millisecond)
	}

	if count.Load() != 2*rounds {
		panic("an update was lost")
	}
}
