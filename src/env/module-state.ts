/**
 * To allocate nothing, commands keep their cursors and the like in their modules. After the command these still refer
 * to its shard, and so would keep all memory of an embedded server that has ended. test/unit/embedded/closed-servers
 * finds those that are not registered here.
 */

const resets: (() => void)[] = [];

/** Has `reset` called whenever an embedded server of this thread has ended. No command is running then. */
export function afterEachServer(reset: () => void): void {
  resets.push(reset);
}

/**
 * Returns `object`. After each server its fields get their present values back, and the arrays that are empty now are
 * emptied again. So no use of it may depend on an earlier one.
 */
export function reused<T extends object>(object: T): T {
  const fields = { ...object };
  const lists = [object, ...Object.values(object)].filter((value) => Array.isArray(value) && value.length === 0);
  afterEachServer(() => {
    Object.assign(object, fields);
    for (const list of lists) list.length = 0;
  });
  return object;
}

/** Makes the modules of this thread let go of the servers that have used them. */
export function forgetServers(): void {
  for (const reset of resets) reset();
}
