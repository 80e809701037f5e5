/** Which JavaScript runtime this is. */

/** False in Bun and Deno. They have the public modules of Node.js, but its internals only in part. */
export const IS_NODE = !('bun' in process.versions || 'deno' in process.versions);
