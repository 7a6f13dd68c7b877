module github.com/fencekv/fencekv/test/ui

go 1.27.0

require (
	github.com/chromedp/chromedp v0.25.3
	github.com/fencekv/fencekv v0.0.0
)

require (
	filippo.io/age v1.4.0 // indirect
	filippo.io/hpke v0.4.0 // indirect
	github.com/cenkalti/backoff/v7 v7.1.5 // indirect
	github.com/chromedp/cdproto v0.162.11 // indirect
	github.com/go-json-experiment/json v1.27.2 // indirect
	github.com/santhosh-tekuri/jsonschema/v6 v6.0.3 // indirect
	github.com/tidwall/btree v1.8.2 // indirect
	go.yaml.in/yaml/v4 v4.0.0 // indirect
	golang.org/x/crypto v0.62.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace github.com/fencekv/fencekv => ../..
