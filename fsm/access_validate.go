package fsm

import "strings"

const maxNameBytes = 64 // of a principal, or the ID of a credential

// PrincipalProblem says what is wrong with the name of a principal, or returns "".
func PrincipalProblem(name string) string {
	for i := range len(name) {
		c := name[i]
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && (i == 0 || !strings.ContainsRune("._-", rune(c))) {
			return "may have only a-z, 0-9 and, after the first character, dots, hyphens and underscores"
		}
	}
	if name == "" || len(name) > maxNameBytes {
		return "must be 1 to 64 characters"
	}
	return ""
}

func validateAccess(op *ChangeAccess) error {
	bytes := 0
	for i := range op.Principals {
		size, err := validatePrincipal(&op.Principals[i])
		if err != nil {
			return err
		}
		bytes += size
	}
	for i := range op.Credentials {
		if err := validateCredential(&op.Credentials[i]); err != nil {
			return err
		}
		bytes += 4 * maxNameBytes
	}
	if len(op.Issuers) > MaxIssuers || len(op.RemoveIssuers) > MaxIssuers {
		return invalid("issuers", "are more than %d", MaxIssuers)
	}
	for i := range op.Issuers {
		size, err := validateIssuer(&op.Issuers[i])
		if err != nil {
			return err
		}
		bytes += size
	}
	for _, name := range op.Names() {
		if len(name) > maxNameBytes {
			return invalid("access", "has a name longer than %d bytes", maxNameBytes)
		}
		bytes += maxNameBytes
	}
	if bytes > MaxAccessBytes {
		return invalid("access", "is more than one request may change")
	}
	if op.If > MaxNumber {
		return invalid("access", "expects a revision above %d", uint64(MaxNumber))
	}
	return nil
}

// validatePrincipal also returns how many bytes the grants and subjects have.
func validatePrincipal(p *Principal) (int, error) {
	if problem := PrincipalProblem(p.Name); problem != "" {
		return 0, invalid("principal", "%s", problem)
	}
	if len(p.Grants) > MaxGrants || len(p.Subjects) > MaxSubjects {
		return 0, invalid("principal", "%s has more than %d grants or %d subjects", p.Name, MaxGrants, MaxSubjects)
	}
	bytes := 0
	for _, g := range p.Grants {
		if err := validateGrant(p.Name, g); err != nil {
			return 0, err
		}
		bytes += len(g.Prefix)
	}
	for _, subject := range p.Subjects {
		if subject == "" || strings.ContainsFunc(subject, isControl) {
			return 0, invalid("subject", "of %s is empty or contains a control character", p.Name)
		}
		if subject == SocketCredential { // its certificate would count as the admin socket
			return 0, invalid("subject", "of %s must not be %q", p.Name, subject)
		}
		bytes += len(subject)
	}
	if bytes > MaxPrincipalBytes {
		return 0, invalid("principal", "%s has more than %d bytes of prefixes and subjects", p.Name, MaxPrincipalBytes)
	}
	for _, n := range p.Limits.numbers() {
		if *n < 0 {
			return 0, invalid("limits", "of %s must not be negative", p.Name)
		}
	}
	if p.Since < 0 {
		return 0, invalid("since", "of %s is negative", p.Name)
	}
	return bytes, nil
}

func validateGrant(name string, g Grant) error {
	if g.Rights == 0 || g.Rights&^(AllRights|RightRollout|RightAudit) != 0 {
		return invalid("rights", "of %s are empty or unknown", name)
	}
	if name == Anonymous && g.Rights&^(RightRead|RightMetrics) != 0 {
		return invalid("rights", "of %s can only be read and metrics", name)
	}
	if g.Prefix == "" {
		return nil
	}
	if g.Rights&(storeRights|RightAudit) != 0 {
		return invalid("rights", "of %s on %q contain some that are about the whole store: grant them on the empty prefix", name, g.Prefix)
	}
	if g.Rights&RightRollout != 0 && !isPrefix(g.Prefix) {
		return invalid("rights", "of %s on %q contain rollout, which is about a tree: end the prefix with a slash", name, g.Prefix)
	}
	if strings.HasPrefix(g.Prefix, "_") {
		return invalid("prefix", "%q begins with an underscore: such keys need a grant on the whole store, or on the tree that a schema is for", g.Prefix)
	}
	return validateResource("prefix", g.Prefix)
}

func validateCredential(c *Credential) error {
	if problem := requestIDProblem(c.ID); problem != "" || c.ID == SocketCredential {
		return invalid("credential", "has no usable ID")
	}
	if c.Expires < 0 {
		return invalid("credential", "%s expires before 1970", c.ID)
	}
	if c.Join != "" {
		if c.Principal != "" || len(c.Join) > maxNameBytes {
			return invalid("credential", "%s is for a join, so it has a short node name and no principal", c.ID)
		}
		return nil
	}
	if problem := PrincipalProblem(c.Principal); problem != "" || c.Principal == Anonymous {
		return invalid("credential", "%s needs a principal other than %s", c.ID, Anonymous)
	}
	return nil
}
