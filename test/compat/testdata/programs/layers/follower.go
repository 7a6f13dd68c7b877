// Command follower prints layered settings once for each cache. Its arguments are a timeout in
// milliseconds, and the caches. The other followers do the same.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/fencekv/fencekv/client"
)

type settings struct {
	DB struct {
		Host string `json:"host"`
		ID   int64  `json:"id"`
	} `json:"db"`
}

func main() {
	timeout := must(time.ParseDuration(os.Args[1] + "ms"))
	c := must(client.New(client.Config{Endpoints: []string{os.Getenv("FENCEKV_ADDR")}, Timeout: timeout}))
	for _, cache := range os.Args[2:] {
		options := client.ConfigOptions[settings]{Layers: []string{"cfg/defaults/", "cfg/web/"}, Cache: cache}
		config := must(client.FollowConfig(context.Background(), c, options))
		fmt.Println(config.Current().DB.Host, config.Current().DB.ID)
		config.Close()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
