// Uses KV, transit and a database lease with Vault's own Go client, and prints the results as JSON.
// Arguments: the KV version 2 mount, the transit mount and the lease's path. The address is VAULT_ADDR.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/hashicorp/vault/api"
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

func firstRenewal(client *api.Client, lease *api.Secret) *api.Secret {
	watcher := must(client.NewLifetimeWatcher(&api.LifetimeWatcherInput{Secret: lease, RenewBehavior: api.RenewBehaviorErrorOnErrors}))
	go watcher.Start()
	defer watcher.Stop()
	select {
	case renewal := <-watcher.RenewCh():
		return renewal.Secret
	case err := <-watcher.DoneCh():
		log.Fatalf("the watcher gave up the lease: %v", err)
		return nil
	}
}

func main() {
	ctx, client := context.Background(), must(api.NewClient(nil))
	kv, transit := client.KVv2(os.Args[1]), os.Args[2]

	must(kv.Put(ctx, "billing/api", map[string]any{"a": "1", "b": "2"}))
	must(kv.Patch(ctx, "billing/api", map[string]any{"b": "3"}))
	encrypted := must(client.Logical().Write(transit+"/encrypt/billing", map[string]any{"plaintext": []byte("hello")}))
	lease := must(client.Logical().Read(os.Args[3]))
	fmt.Printf("%s\n", must(json.Marshal(map[string]any{
		"kv":        must(kv.Get(ctx, "billing/api")).Data,
		"decrypted": must(client.Logical().Write(transit+"/decrypt/billing", encrypted.Data)).Data["plaintext"],
		"token":     must(must(client.Auth().Token().LookupSelf()).TokenID()),
		"lease":     lease,
		"renewal":   firstRenewal(client, lease),
	})))
	check(client.Sys().Revoke(lease.LeaseID))
}
