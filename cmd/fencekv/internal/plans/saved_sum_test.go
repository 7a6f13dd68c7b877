package plans

import (
	"reflect"
	"testing"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// fullPlan returns a plan that sets every field of 0.3.0, and has every kind of character.
func fullPlan() planFile {
	value := func(text string) savedValue {
		return savedValue{wire.Value{Value: &text, ValueBase64: &[]byte{0xfb, 0xff}}, "text/plain", "web.yaml:3"}
	}
	return planFile{
		Format: 1, Store: "store", Prefix: "app/", Revision: 17, InParts: true, Notes: []string{"one", "two"},
		Changes: []savedChange{
			{Key: "a", Kind: tree.Update, WriteOnly: true, Have: value(""), Want: value("\"\\/\b\f\n\r\t\x00\x1f\x7f<>&'ü\u2028\u2029\ufffd😀")},
			{Key: "b", Kind: tree.Delete},
		},
	}
}

// If this fails, users can't apply the plans that they have saved with 0.3.0.
func TestChecksumStays(t *testing.T) {
	const want = "72b5fed0c86affcaf75005c635a165ea6f16207d84cf25f827e137c008346f55"
	if got := fullPlan().checksum(); got != want {
		t.Errorf("the checksum is %s, and was %s in 0.3.0", got, want)
	}
}

// If this fails, somebody can edit a field of a plan after its review, and the plan is still applied.
func TestChecksumCoversEveryField(t *testing.T) {
	plan := fullPlan()
	plan.Strategy = Strategy{"bake": "1m0s"}
	plan.ReplaceHotfixes = []string{"a"}
	whole := plan.checksum()
	var visit func(name string, v reflect.Value)
	visit = func(name string, v reflect.Value) {
		switch {
		case name == ".Sum":
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				visit(name+"."+v.Type().Field(i).Name, v.Field(i))
			}
		case v.Kind() == reflect.Slice:
			visit(name, v.Index(0))
		default:
			was := reflect.ValueOf(v.Interface())
			v.SetZero()
			if plan.checksum() == whole {
				t.Errorf("%s is missing in checksum or in fullPlan", name)
			}
			v.Set(was)
		}
	}
	visit("", reflect.ValueOf(&plan).Elem())
}
