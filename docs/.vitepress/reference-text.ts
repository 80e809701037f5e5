/** The titles and text functions that the generated references share. */
import type { Command } from '../../src/engine/api/command.ts';
import type { CommandGroup } from '../../src/engine/api/spec/spec.ts';

/**
 * The section title of each command group. A title must not equal a command name, because their anchors would collide.
 */
export const GROUP_TITLES: Readonly<Record<CommandGroup, string>> = {
  string: 'Strings',
  hash: 'Hashes',
  list: 'Lists',
  set: 'Sets',
  'sorted-set': 'Sorted sets',
  stream: 'Streams',
  bitmap: 'Bitmaps',
  hyperloglog: 'HyperLogLogs',
  geo: 'Places',
  json: 'JSON documents',
  search: 'Search',
  suggestion: 'Suggestions',
  timeseries: 'Time series',
  bf: 'Bloom filters',
  'vector-set': 'Vector sets',
  generic: 'Keys of any type',
  transactions: 'Transactions',
  scripting: 'Scripts and functions',
  pubsub: 'Publish and subscribe',
  connection: 'Connections',
  server: 'The server',
  cluster: 'Clusters',
};

/**
 * Escapes characters that Markdown would interpret, such as the asterisk in `O(N*M)`. Code spans are left unchanged.
 */
export function escaped(text: string): string {
  return text.replace(/`[^`]*`|[\\*_[\]<>~&{}]/g, (found) => (found.length === 1 ? `\\${found}` : found));
}

export const nameOf = (command: Command): string => command.fullName.replace('|', ' ').toUpperCase();
