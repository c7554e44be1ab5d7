// Prints what Centrifugo's Go client reports; see reader.ts.
package main

import (
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/centrifugal/centrifuge-go"
)

func say(event ...any) {
	check(json.NewEncoder(os.Stdout).Encode(event))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	newClient := centrifuge.NewJsonClient
	if os.Args[2] == "protobuf" {
		newClient = centrifuge.NewProtobufClient
	}
	client := newClient(os.Args[1], centrifuge.Config{MaxReconnectDelay: 500 * time.Millisecond})
	for _, channel := range os.Args[3:] {
		sub, err := client.NewSubscription(channel)
		check(err)
		sub.OnSubscribed(func(e centrifuge.SubscribedEvent) { say("subscribed", channel, e.WasRecovering, e.Recovered) })
		sub.OnPublication(func(e centrifuge.PublicationEvent) { say("message", channel, json.RawMessage(e.Data)) })
		check(sub.Subscribe())
	}
	check(client.Connect())
	time.Sleep(time.Hour)
}
