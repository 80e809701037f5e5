/** A bag-of-words embedding that needs no model, and the reference distances that a search must report for it. */
import { Embeddings } from '@langchain/core/embeddings';

export const DIMENSIONS = 64;

/** Hashes the words of a text into buckets and counts them, so texts that share words have nearby vectors. */
export function vectorOf(text: string): number[] {
  const vector = new Array<number>(DIMENSIONS).fill(0);
  for (const word of text.toLowerCase().match(/\w+/g) ?? [])
    vector[[...word].reduce((hash, char) => (hash * 31 + char.charCodeAt(0)) % 65_521, 7) % DIMENSIONS]++;
  return vector;
}

export class WordEmbeddings extends Embeddings {
  constructor() {
    super({});
  }

  async embedQuery(text: string): Promise<number[]> {
    return vectorOf(text);
  }

  async embedDocuments(texts: string[]): Promise<number[][]> {
    return texts.map(vectorOf);
  }
}

const product = (a: number[], b: number[]): number => a.reduce((sum, one, i) => sum + one * b[i], 0);

export function distanceOf(metric: 'COSINE' | 'IP' | 'L2', first: string, second: string): number {
  const [a, b] = [vectorOf(first), vectorOf(second)];
  if (metric === 'L2') return product(a, a) - 2 * product(a, b) + product(b, b);
  return 1 - product(a, b) / (metric === 'IP' ? 1 : Math.sqrt(product(a, a) * product(b, b)));
}
