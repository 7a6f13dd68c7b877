// Command web is the service of docs/how-to/kubernetes-service.md. It responds with its pod and
// DB_POOL. A pool of 0 makes it sick, and a negative one makes it crash. SIGTERM ends it at once, so
// only the drain keeps requests from failing.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"
)

const startTime = 2 * time.Second

func main() {
	log.Printf("web starts with pool %q", os.Getenv("DB_POOL"))
	pool, err := strconv.ParseUint(os.Getenv("DB_POOL"), 10, 32)
	if err != nil {
		log.Fatal(err)
	}
	time.Sleep(startTime)
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, os.Getenv("POD_NAME"), " ", pool)
	})
	http.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
		if pool == 0 {
			http.Error(w, "the pool is empty", http.StatusInternalServerError)
		}
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
