/** The commands entered in the console and their replies. They are kept only in memory, until the user signs out. */

import { signal } from '@preact/signals';
import type { Command, ServerApi } from '../server-api.ts';
import { type CommandHelp, readCommandHelp } from './command-help.ts';
import { wordsOf } from './command-line.ts';
import { replyText } from './reply-text.ts';

const KEPT_ENTRIES = 200;
/**
 * Commands that the console rejects. Each line runs in its own session, so they would have no effect or would never
 * finish.
 */
const NEEDS_CONNECTION = new Set(
  'AUTH HELLO RESET QUIT MULTI EXEC DISCARD WATCH UNWATCH MONITOR SUBSCRIBE PSUBSCRIBE SSUBSCRIBE'.split(' '),
);
/** Matches the commands that reply with multi-line text. */
const REPLIES_TEXT = /^(INFO|CLIENT (LIST|INFO)|LATENCY (DOCTOR|GRAPH)|MEMORY DOCTOR|LOLWUT)\b/i;

export interface ConsoleEntry {
  readonly id: number;
  readonly db: number;
  readonly line: string;
  /** The answer, or null until it has come. */
  readonly answer: string | null;
  readonly isError: boolean;
}

/** Keeps the last 200 lines, and the database that SELECT has chosen. An error becomes the answer of its line. */
export class ConsoleLog {
  readonly entries = signal<readonly ConsoleEntry[]>([]);
  readonly help = signal<readonly CommandHelp[]>([]);
  readonly db = signal(0);
  private readonly api: ServerApi;
  private lastId = 0;

  constructor(api: ServerApi) {
    this.api = api;
  }

  /** Loads the command documentation. A user without permission to run COMMAND DOCS gets no completion. */
  async loadHelp(): Promise<void> {
    if (this.help.value.length === 0) this.help.value = await readCommandHelp(this.api).catch(() => []);
  }

  clear(): void {
    this.entries.value = [];
  }

  async run(line: string): Promise<void> {
    const id = ++this.lastId;
    const entry: ConsoleEntry = { id, db: this.db.value, line, answer: null, isError: false };
    this.entries.value = [...this.entries.value, entry].slice(-KEPT_ENTRIES);
    const answer = await this.answerTo(line).catch((error: Error) => error);
    const isError = answer instanceof Error;
    const answered = { ...entry, answer: isError ? answer.message : answer, isError };
    this.entries.value = this.entries.value.map((one) => (one.id === id ? answered : one));
  }

  private async answerTo(line: string): Promise<string> {
    const words: Command | null = wordsOf(line);
    if (words === null) throw new Error('A quote is missing, or a closing quote is not followed by a space.');
    const name = String(words[0]).toUpperCase();
    if (NEEDS_CONNECTION.has(name)) {
      throw new Error(`${name} is not supported here, because each line runs in its own session. Use redis-cli.`);
    }
    const reply = await this.api.run(words, this.db.value);
    if (name === 'SELECT') this.db.value = Number(words[1]);
    return replyText(reply, REPLIES_TEXT.test(line.trim()));
  }
}
