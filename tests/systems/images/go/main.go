// A key-value server over HTTP, which syncs each write to /data: GET /KEY and PUT /KEY.
package main

import (
	"encoding/hex"
	"flag"
	"io"
	"log"
	"net/http"
	"os"
	"sync"
)

var (
	durable = flag.Bool("sync", true, "sync each write before the reply; false plants a bug")
	lock    sync.Mutex
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func syncPath(path string) {
	if *durable {
		file, err := os.Open(path)
		check(err)
		check(file.Sync())
		check(file.Close())
	}
}

func handle(response http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	path := "/data/" + hex.EncodeToString([]byte(request.URL.Path))
	lock.Lock()
	defer lock.Unlock()
	if request.URL.Path == "/" {
		io.WriteString(response, "ok")
	} else if request.Method == http.MethodPut {
		check(os.WriteFile("/data/.new", body, 0o600))
		syncPath("/data/.new")
		check(os.Rename("/data/.new", path))
		syncPath("/data")
	} else if value, err := os.ReadFile(path); os.IsNotExist(err) {
		response.WriteHeader(http.StatusNotFound)
	} else {
		check(err)
		response.Write(value)
	}
}

func main() {
	flag.Parse()
	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(handle)))
}
