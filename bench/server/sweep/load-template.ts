/**
 * Expands the templates of sweep-loads.ts. A template describes one operation: a command, or several commands with
 * ` ; ` between them. Double quotes enclose an argument with spaces.
 *
 *   #       a random key number, drawn for each occurrence
 *   @       a random key number that is the same in the whole operation, and that no other client gets
 *   $name   an argument from CONSTANTS
 */
import { CONSTANTS, keyNumber, seededRandom } from './sweep-data.ts';

/** Returns the arguments of each command of a template, with the placeholders still in them. */
export function parseTemplate(template: string): string[][] {
  return template
    .split(' ; ')
    .map((command) => [...command.matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted ?? word));
}

/**
 * Yields an endless sequence of random permutations of the numbers below `count`. The requests are replayed many times,
 * so with independent draws LMOVE would drain every list that is a source more often than a destination.
 */
function* permutations(count: number, random: () => number): Generator<number, never> {
  const numbers = Array.from({ length: count }, (_, i) => i);
  for (;;)
    for (let i = 0; i < count; i++) {
      const j = i + Math.floor(random() * (count - i));
      [numbers[i], numbers[j]] = [numbers[j], numbers[i]];
      yield numbers[i];
    }
}

/**
 * Returns a function that generates the commands of a client's next operation. Throws if there are fewer keys than
 * clients.
 */
export function operationSource(template: string, keys: number, client: number, clients: number): () => string[][] {
  if (keys < clients) throw new Error(`${clients} clients need at least ${clients} keys`);
  const random = seededRandom(client);
  const ownNumbers = permutations(Math.floor(keys / clients), random);
  const compile = (word: string): ((own: string) => string) => {
    if (word.includes('@')) return (own) => word.replace('@', own);
    if (!word.includes('#')) return () => CONSTANTS.get(word) ?? word;
    const numbers = permutations(keys, random);
    return () => word.replace('#', keyNumber(numbers.next().value));
  };
  const commands = parseTemplate(template).map((words) => words.map(compile));
  return () => {
    const own = keyNumber(client + clients * ownNumbers.next().value);
    return commands.map((words) => words.map((expand) => expand(own)));
  };
}
