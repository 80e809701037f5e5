/** Generated values of several kinds, which resemble each other only within a kind. */
import { createHash } from 'node:crypto';

function digest(text: string): Buffer {
  return createHash('sha512').update(text).digest();
}

function word(name: string): string {
  const bytes = digest(name);
  return String.fromCharCode(...bytes.subarray(1, 7 + (bytes[0] % 6)).map((byte) => 97 + (byte % 26)));
}

const FIELDS = 12;
const WORDS_PER_FIELD = 16;
const vocabularies = new Map<number, string[][]>();

/** Returns JSON record number `n` of a kind, about 330 bytes. Each kind has its own field names and words. */
export function record(kind: number, n: number): string {
  if (!vocabularies.has(kind)) {
    const fieldOf = (field: number): string[] =>
      Array.from(
        { length: WORDS_PER_FIELD },
        (_, i) => `"${word(`${kind} ${field}`)}":"${word(`${kind} ${field} ${i}`)} it"`,
      );
    vocabularies.set(
      kind,
      Array.from({ length: FIELDS }, (_, field) => fieldOf(field)),
    );
  }
  const choices = digest(`record ${kind} ${n}`);
  return `{"id":${n},${vocabularies.get(kind)!.map((field, i) => field[choices[i] % WORDS_PER_FIELD])}}`;
}

/** Returns a text of exactly `bytes` bytes that consists of records. */
export function page(n: number, bytes: number): string {
  let text = '';
  for (let i = 0; text.length < bytes; i++) text += record(0, n * 10_000 + i);
  return text.slice(0, bytes);
}
