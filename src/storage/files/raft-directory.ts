/** Where Raft keeps its files. The core knows this, so that a server without Raft can refuse the directory of a member. */
import { resolve } from 'node:path';

/** Returns the absolute path of the directory for Raft's files inside the data directory `dir`. */
export function raftDirectory(dir: string): string {
  return resolve(dir, 'raft');
}
