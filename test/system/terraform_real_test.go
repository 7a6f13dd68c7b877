//go:build linux

package system

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, docs/configure/terraform.md does not work with the real Terraform.
func TestTerraformItself(t *testing.T) {
	t.Parallel()
	testStateTool(t, useStateTool(needPrograms(t, "terraform")), false)
}

// If this fails, docs/configure/terraform.md does not work with the real OpenTofu.
func TestTofu(t *testing.T) {
	tofu := counterparts.Chosen(t, "opentofu")
	if tofu == nil {
		t.Skip("needs OpenTofu: make suite NAME=matrix runs this")
	}
	setup := useStateTool(tofu.Main(t))
	testStateTool(t, setup, true)
	t.Run("production", func(t *testing.T) {
		script := setup + `exec >all.out 2>&1
fencekv tls init tls --node n1=127.0.0.1
fencekv serve --name n1 --data n1 --peers n1=https://127.0.0.1:8700 --http 127.0.0.1:8700 --raft 127.0.0.1:8701 \
  --tls-cert tls/nodes/n1/cert.pem --tls-key tls/nodes/n1/key.pem --tls-ca tls/ca.pem --tls-client-ca tls/ca.pem 2>n1.log &
export FENCEKV_ADDR=https://127.0.0.1:8700 FENCEKV_CACERT=tls/ca.pem TF_VAR_passphrase='sixteen characters'
fencekv list --timeout 1m
fencekv access enable --data n1
export FENCEKV_AUTH_TOKEN=$(cat n1/admin.secret)
`
		var applies string // one for each kind of credential
		for i, block := range page.Blocks(readPage(t, "configure/terraform")) {
			switch language, text := block.Language, block.Text; language {
			case "hcl":
				script += fmt.Sprintf("cat >%d.tf <<'END'\n%sEND\n", i, strings.ReplaceAll(text, "http://", "https://"))
			case "bash":
				applies += fmt.Sprintf("%stofu init\ntofu apply -auto-approve -var server=private%d\n", text, i)
			}
		}
		runPage(t, t.TempDir(), withFreePorts(t, script+applies+`
fencekv terraform diff shop/prod v1 v2 >diff
grep encrypted_data diff
grep private diff && exit 1
fencekv terraform rollback shop/prod v1 2>&1 | grep 'saved plans'
tofu state list | grep private
`))
	})
}

// useStateTool returns commands after which both tofu and terraform run a program, without a request to its maker.
func useStateTool(program string) string {
	return fmt.Sprintf(`ln -s %q bin/tofu
ln -s tofu bin/terraform
touch rc
export TF_CLI_CONFIG_FILE=$PWD/rc CHECKPOINT_DISABLE=1
`, program)
}

// testStateTool runs the stories that both tools share. OpenTofu shows the holder's ID and sends it with
// force-unlock. Terraform does neither, so its force-unlock must be refused.
func testStateTool(t *testing.T, useTool string, namesHolder bool) {
	address := harness.Start(t, 1).Nodes[0].URL
	blocks := map[string][]string{} // by language
	for _, block := range page.Blocks(readPage(t, "configure/terraform")) {
		blocks[block.Language] = append(blocks[block.Language], strings.ReplaceAll(block.Text, "http://127.0.0.1:8700", address))
	}
	setup := useTool + "exec >all.out 2>&1\nset -x\nexport FENCEKV_ADDR=" + address + "\n"
	backend := func(state string) string {
		return fmt.Sprintf("cat >backend.tf <<'END'\n%sEND\n", strings.ReplaceAll(blocks["hcl"][0], "shop/prod", state))
	}
	t.Run("late apply", func(t *testing.T) {
		t.Parallel()
		followPage(t, "configure/terraform", useTool)
	})
	t.Run("force-unlock with the ID of Lock Info", func(t *testing.T) {
		t.Parallel()
		runPage(t, t.TempDir(), setup+backend("held")+`tofu init
fencekv acquire terraform/held/.state/ --holder 'alice@laptop, lock 1f3a' --ttl 1h
tofu plan -no-color 2>refusal.out && exit 1
grep 'held by alice@laptop' refusal.out
tofu force-unlock -force "$(awk '$1 == "ID:" {print $2}' refusal.out)" && unlocked=true || unlocked=false
fencekv locks ls terraform/held/ -o json | grep '"held": *true' && free=false || free=true
test $unlocked = $free
test $unlocked = `+fmt.Sprint(namesHolder)+`
`)
	})
	t.Run("force-unlock with require-id", func(t *testing.T) {
		t.Parallel()
		runPage(t, t.TempDir(), setup+backend("chosen")+`sed -i '/unlock_address/s/chosen/chosen?require-id/' backend.tf
tofu init
tofu apply -auto-approve
sed -i 's/require-id/require-id=false/' backend.tf
tofu init -reconfigure
fencekv acquire terraform/chosen/.state/ --holder 'alice@laptop, lock 1f3a' --ttl 1h
tofu force-unlock -force 1f3a
tofu apply -auto-approve
`)
	})
	t.Run("saved plan after a rollback", func(t *testing.T) {
		t.Parallel()
		// Without a new serial, the apply after the rollback would reach the serial of the saved plan again.
		runPage(t, t.TempDir(), setup+backend("saved")+`cat >main.tf <<'END'
variable "servers" { type = set(string) }
resource "terraform_data" "server" { for_each = var.servers }
END
tofu init
tofu apply -auto-approve -var 'servers=["a"]'
tofu apply -auto-approve -var 'servers=["a","b"]'
tofu plan -out stale.plan -var 'servers=["a","b","c"]'
fencekv terraform rollback saved v1
tofu apply -auto-approve -var 'servers=["a","new"]'
tofu apply -no-color stale.plan 2>refusal.out && exit 1
grep 'Saved plan is stale' refusal.out
tofu state list | grep new
`)
	})
	t.Run("apply outlasts its token", func(t *testing.T) {
		t.Parallel()
		job, recipe := inGitHubJob(t)
		runPage(t, t.TempDir(), useTool+job+backend("ci")+`sed -i "s|`+address+`|$FENCEKV_ADDR|" backend.tf
cat >main.tf <<'END'
resource "terraform_data" "slow" {
  provisioner "local-exec" { command = "sh outlast" }
}
END
`+recipe+`terraform plan -detailed-exitcode # finds the state saved and unlocked
`)
	})
	t.Run("move two workspaces", func(t *testing.T) {
		t.Parallel()
		save, push := blocks["shell"][0], blocks["shell"][1]
		runPage(t, t.TempDir(), setup+`echo 'output "made_in" { value = terraform.workspace }' >main.tf
tofu apply -auto-approve
tofu workspace new staging
tofu apply -auto-approve
`+save+backend("first")+push+`test "$(tofu output -raw made_in)" = default
`+backend("second")+strings.ReplaceAll(push, "default", "staging")+`test "$(tofu output -raw made_in)" = staging
grep made_in old/terraform.tfstate.d/staging/terraform.tfstate
`)
	})
}
