/**
 * Resets module-level state when an embedded server stops. To avoid allocations, commands reuse module-level objects
 * such as cursors. After a command, these still reference its shard, and would keep all memory of a stopped server
 * alive. test/unit/embedded/closed-servers detects such objects that are not registered here.
 *
 * Scratch buffers that grow are registered too. Their memory is then freed, and the allocations of a simulated server
 * do not depend on the servers before it, which `npm run simulate -- --twice` checks.
 */

const resets: (() => void)[] = [];

/**
 * Registers `reset` to be called whenever an embedded server on this thread has stopped. No command is running at that
 * time.
 */
export function afterEachServer(reset: () => void): void {
  resets.push(reset);
}

/**
 * Registers a reusable module-level object and returns it. Whenever a server stops, the object's fields are restored to
 * their current values, and its currently empty arrays are emptied again. The object must therefore carry no state from
 * one use to the next.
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

/** Runs all registered resets, so that this thread's modules no longer reference stopped servers. */
export function forgetServers(): void {
  for (const reset of resets) reset();
}
