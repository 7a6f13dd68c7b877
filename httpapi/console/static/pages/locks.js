// The Locks page: a list of locks, or everything about one.

import { mountDetail } from "./locks/detail.js";
import { mountList } from "./locks/list.js";

export function mount(root, context) {
  const resource = context.params.get("resource");
  if (resource) mountDetail(root, context, resource);
  else mountList(root, context);
}
