// Package admin has the commands of operators: status, members, upgrades, backups and recovery.
package admin
