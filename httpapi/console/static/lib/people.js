/**
 * Names whoever made a request: "kim@example.com as operator", or only the principal. Returns "" if
 * nobody is known. A person always has an "as", so that their name can't pass for a principal.
 */
export function actorOf(record) {
  const { author, person } = record;
  if (person) return `${person.name} as ${author}`;
  return (author !== "anonymous" && author) || "";
}
