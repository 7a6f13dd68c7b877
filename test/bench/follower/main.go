// Command follower follows configuration until it is killed, and so do the programs beside it in the other
// languages. The arguments are an endpoint and the layers. See ../change.go.
package main

import (
	"context"
	"flag"
	"log"

	"github.com/fencekv/fencekv/client"
)

type settings struct {
	Texts    map[string]string
	Services map[string]service
}

type service struct {
	Host, Path, Owner, Region, Comment string
	Port, Retries, Weight              int
	Enabled, Traced                    bool
}

func main() {
	flag.Parse()
	c, err := client.New(client.Config{Endpoints: []string{flag.Arg(0)}})
	if err != nil {
		log.Fatal(err)
	}
	_, err = client.FollowConfig(context.Background(), c, client.ConfigOptions[settings]{Layers: flag.Args()[1:]})
	if err != nil {
		log.Fatal(err)
	}
	select {}
}
