/** Says what to offer a user. The node checks every request, whatever this says. */
export class Rights {
  #caller;

  /** `caller` is the answer to whoami. */
  constructor(caller) {
    this.#caller = caller;
    this.name = caller.name;
    this.enforced = Boolean(caller.accessControl);
    this.unconfirmed = this.enforced && Boolean(caller.unconfirmed); // the user may have more
  }

  /** Reports whether the user has a right on a key, a tree ("app/") or the whole store. */
  can(right, resource = "") {
    const schema = resource.match(/^_schema\/(.+?)\/?$/); // belongs to the tree that it is for
    if (schema) return this.can(right === "read" ? "read" : "admin", `${schema[1]}/`);
    return this.scopes(right).some((scope) => covers(scope, resource));
  }

  /** Returns where the user has a right, without overlaps: "", trees ("app/") or single keys. */
  scopes(right = "read") {
    if (!this.#caller.accessControl) return [""];
    const grants = (this.#caller.grants ?? []).filter((grant) => grant.rights.includes(right));
    const scopes = [...new Set(grants.map((grant) => grant.prefix))].sort();
    return scopes.filter((inner) => !scopes.some((s) => s !== inner && covers(s, inner)));
  }

  get seesAccess() {
    return this.enforced && (this.can("access") || this.can("audit"));
  }

  get readOnly() {
    return ["write", "lock", "admin"].every((right) => this.scopes(right).length === 0);
  }
}

export function covers(scope, resource) {
  return scope === "" || scope === resource || (scope.endsWith("/") && resource.startsWith(scope));
}
