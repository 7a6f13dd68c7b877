package login

import (
	"cmp"
	"maps"
	"strings"
	"sync"
	"unicode"

	"github.com/fencekv/fencekv/fsm"
)

// account is what a provider says about a person.
type account struct {
	subject     string
	name        string
	groups      []string
	lacksGroups bool // the issuer maps groups, but their claim is missing
	isMisnamed  bool // the issuer has a claim for names, but name is from another
}

// claims are those of an ID token or of user info, by their exact names.
type claims map[string]any

// readAccount calls userInfo only if the token lacks the name, a verified address, or groups that it needs.
func readAccount(i *fsm.Issuer, subject string, all claims, userInfo func() (claims, error)) (*account, error) {
	userInfo = sync.OnceValues(userInfo)
	name, isChosen := readName(i.SignOn.NameClaim, all, userInfo)
	a := &account{subject: subject, name: cmp.Or(name, cleanName(subject)), isMisnamed: !isChosen && i.SignOn.NameClaim != ""}
	if len(i.Groups) == 0 {
		return a, nil
	}
	claim := groupsClaim(i)
	var err error
	if all[claim] == nil && !all.isCutOff(claim) {
		if all, err = userInfo(); err != nil {
			return nil, err
		}
	}
	if all.isCutOff(claim) {
		return nil, refusef("the provider has cut off the list of groups of %q, probably because it is too long. Ask an administrator to let it send only the groups that fencekv maps", a.name)
	}
	a.lacksGroups = all[claim] == nil
	a.groups, err = all.names(claim)
	return a, err
}

func groupsClaim(i *fsm.Issuer) string { return cmp.Or(i.SignOn.GroupsClaim, "groups") }

// explainNoRole says why nothing is mapped to a.
func (a *account) explainNoRole(i *fsm.Issuer) Refusal {
	if a.lacksGroups {
		return refusef("the provider has sent no claim %q for %q (subject %q). Ask an administrator to add you to a group, or to let the provider send groups", groupsClaim(i), a.name, a.subject)
	}
	const shown = 10
	groups := a.groups
	if len(groups) > shown {
		groups = append(groups[:shown:shown], "…")
	}
	return refusef("%q has no role here, because neither the subject %q nor any of the groups %.100q is mapped to an enabled principal. Ask an administrator for access", a.name, a.subject, groups)
}

func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// names reads a list of strings. Some providers send a list of one as a string.
func (c claims) names(claim string) (names []string, err error) {
	list, isList := c[claim].([]any)
	if !isList && c[claim] != nil {
		list = []any{c[claim]}
	}
	for _, item := range list {
		name, ok := item.(string)
		if !ok {
			return nil, refusef("the claim %q is not a list of names. Ask an administrator to check the issuer's claim for groups", claim)
		}
		names = append(names, name)
	}
	return names, nil
}

// isCutOff reports whether the provider only points to a claim, as Entra ID does with over 200 groups.
func (c claims) isCutOff(claim string) bool {
	elsewhere, _ := c["_claim_names"].(map[string]any)
	return elsewhere[claim] != nil || claim == "groups" && c.isTrue("hasgroups")
}

func (c claims) isTrue(name string) bool { return c[name] == true || c[name] == "true" }

// readName returns the chosen claim, or the best of the usual ones. People can often edit their own
// profile, so none of the usual ones may look like an email address unless it is verified.
func readName(chosen string, token claims, userInfo func() (claims, error)) (name string, isChosen bool) {
	if name := token.chosenName(chosen); name != "" {
		return name, true
	}
	if name := token.plainName(); name != "" && chosen == "" && token["email"] == nil {
		return name, false
	}
	more, _ := userInfo() // no right depends on the name
	if more["email"] == nil && token["email_verified"] == nil && more.isTrue("email_verified") {
		more = maps.Clone(more)
		more["email"] = token["email"] // there is no other address that it could be about
	}
	if name := more.chosenName(chosen); name != "" {
		return name, true
	}
	return cmp.Or(token.verifiedEmail(), more.verifiedEmail(), token.plainName(), more.plainName()), false
}

func (c claims) chosenName(chosen string) string {
	if chosen == "" || chosen == "email" {
		return c.verifiedEmail()
	}
	return cleanName(c.text(chosen))
}

func (c claims) verifiedEmail() string {
	if !c.isTrue("email_verified") {
		return ""
	}
	return cleanName(c.text("email"))
}

// plainName returns a name from the profile that can't be taken for an address.
func (c claims) plainName() string {
	for _, claim := range []string{"preferred_username", "name"} {
		if name := cleanName(c.text(claim)); name != "" && !strings.Contains(name, "@") {
			return name
		}
	}
	return ""
}

// cleanName makes a name fit the store, and keeps it from reordering the text around it.
func cleanName(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return ' '
		}
		return r
	}, name)
	name = strings.Join(strings.Fields(name), " ")
	return strings.ToValidUTF8(name[:min(len(name), fsm.MaxPersonNameBytes)], "")
}
