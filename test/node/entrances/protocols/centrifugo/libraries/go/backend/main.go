// Calls the server API with gocent; see backend.py.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"maps"
	"net/http"
	"os"
	"slices"

	"github.com/centrifugal/gocent/v3"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	ctx := context.Background()
	// the default client gives up after a second, which a busy machine may need
	api := gocent.New(gocent.Config{Addr: os.Args[1], Key: os.Args[2], HTTPClient: &http.Client{}})
	first := must(api.Publish(ctx, "room", []byte("1"), gocent.WithIdempotencyKey("a")))
	again := must(api.Publish(ctx, "room", []byte("1"), gocent.WithIdempotencyKey("a")))
	sent := must(api.Broadcast(ctx, []string{"room", "other"}, []byte("2")))
	pipe := api.Pipe()
	check(pipe.AddPublish("room", []byte("3")))
	check(pipe.AddPublish("room", []byte("4")))
	must(api.SendPipe(ctx, pipe))

	since := gocent.WithSince(&gocent.StreamPosition{Offset: first.Offset, Epoch: first.Epoch})
	var history []json.RawMessage
	for _, publication := range must(api.History(ctx, "room", since, gocent.WithLimit(10))).Publications {
		history = append(history, publication.Data)
	}
	var present []string
	for _, client := range must(api.Presence(ctx, "room")).Presence {
		present = append(present, client.User)
	}
	found := map[string]any{
		"isRepeated": again.Offset == first.Offset,
		"broadcast":  len(sent.Responses),
		"history":    history,
		"present":    present,
		"users":      must(api.PresenceStats(ctx, "room")).NumUsers,
		"channels":   slices.Collect(maps.Keys(must(api.Channels(ctx, gocent.WithPattern("ro*"))).Channels)),
		"nodes":      len(must(api.Info(ctx)).Nodes),
	}
	check(api.HistoryRemove(ctx, "room"))
	found["removed"] = len(must(api.History(ctx, "room", gocent.WithLimit(10))).Publications) == 0
	var refusal *gocent.Error
	if _, err := api.Publish(ctx, "", []byte("1")); errors.As(err, &refusal) {
		found["error"] = refusal.Code
	}
	check(api.Unsubscribe(ctx, "room", "bob"))
	check(api.Disconnect(ctx, "bob", gocent.WithDisconnect(&gocent.Disconnect{Code: 4501, Reason: "bye"})))
	check(json.NewEncoder(os.Stdout).Encode(found))
}
