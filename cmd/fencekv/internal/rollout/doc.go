// Package rollout has the pipeline of apply, and the commands that show, abort and accept a rollout.
package rollout
