module github.com/fencekv/fencekv/client/koanf

go 1.27.0

require (
	github.com/fencekv/fencekv v0.14.0
	github.com/go-viper/mapstructure/v2 v2.6.0 // indirect
	github.com/knadh/koanf/maps v0.1.3 // indirect
	github.com/knadh/koanf/v2 v2.4.1
	github.com/mitchellh/copystructure v1.2.0 // indirect
	github.com/mitchellh/reflectwalk v1.0.2 // indirect
)
