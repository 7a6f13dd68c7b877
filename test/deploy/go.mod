module github.com/fencekv/fencekv/test/deploy

go 1.26.0
