// Package config has the commands that review, apply and roll back configuration and Terraform states.
package config
