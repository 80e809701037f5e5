/** The commands entered in the console and their replies. They are kept only in memory, until the user signs out. */

import { signal } from '@preact/signals';
import { CommandError, type ServerApi } from '../server-api.ts';
import { type CommandHelp, readCommandHelp } from './command-help.ts';
import { commandText, wordsOf } from './command-line.ts';
import { runCancellable } from './command-socket.ts';
import { replyText } from './reply-text.ts';

const KEPT_ENTRIES = 200;
/** The maximum number of lines that wait for their replies. Each is a client of the server. */
const MAX_RUNNING = 32;
/**
 * Commands that the console rejects. Each line runs in its own session, so they would have no effect or would never
 * finish.
 */
const NEEDS_CONNECTION = new Set(
  'AUTH HELLO RESET QUIT MULTI EXEC DISCARD WATCH UNWATCH MONITOR SUBSCRIBE PSUBSCRIBE SSUBSCRIBE'.split(' '),
);
/** Matches the commands that reply with multi-line text. */
const REPLIES_TEXT = /^(INFO|CLIENT (LIST|INFO)|CLUSTER (INFO|NODES)|LATENCY (DOCTOR|GRAPH)|MEMORY DOCTOR|LOLWUT)\b/;

export interface ConsoleEntry {
  readonly id: number;
  readonly db: number;
  readonly line: string;
  /** The answer, or null until it has come. */
  readonly answer: string | null;
  readonly isError: boolean;
}

/**
 * Keeps the last 200 lines, any earlier line that is still running, and the database that SELECT has chosen. An error
 * becomes the answer of its line.
 */
export class ConsoleLog {
  readonly entries = signal<readonly ConsoleEntry[]>([]);
  readonly help = signal<readonly CommandHelp[]>([]);
  readonly db = signal(0);
  private readonly api: ServerApi;
  /** Cancels the lines that have no answer yet, by their ID. */
  private readonly running = new Map<number, AbortController>();
  /** Resolves when the latest SELECT has been answered. */
  private selected: Promise<void> = Promise.resolve();
  private lastId = 0;

  constructor(api: ServerApi) {
    this.api = api;
  }

  /** Loads the command documentation. The console works without it, so a failure only leaves completion off. */
  async loadHelp(): Promise<void> {
    if (this.help.value.length === 0) this.help.value = await readCommandHelp(this.api).catch(() => []);
  }

  /** Removes the answered lines. A running line stays, because its reply may be an element that it has popped. */
  clear(): void {
    this.entries.value = this.entries.value.filter(({ answer }) => answer === null);
  }

  /** Runs the line beside those that are still running, but only after an earlier SELECT has taken effect. */
  run(line: string): void {
    const id = ++this.lastId;
    const entries = [...this.entries.value, { id, db: this.db.value, line, answer: null, isError: false }];
    this.entries.value = entries.filter(({ answer }, i) => answer === null || i >= entries.length - KEPT_ENTRIES);
    if (this.running.size >= MAX_RUNNING)
      return this.update(id, { answer: `${MAX_RUNNING} commands are still running. Cancel one first.`, isError: true });
    const controller = new AbortController();
    this.running.set(id, controller);
    const answered = this.selected.then(() => this.answer(id, line, controller.signal));
    if (commandText(line).startsWith('SELECT ')) this.selected = answered;
  }

  /** Cancels a line if it is blocked. A command that is executing cannot be interrupted, and still gets its reply. */
  cancel(id: number): void {
    this.running.get(id)?.abort(new Error('Cancelled.'));
  }

  /** Cancels every line, so that no blocked command pops an element that nobody would see. */
  readonly cancelAll = (): void => {
    for (const id of this.running.keys()) this.cancel(id);
  };

  private async answer(id: number, line: string, signal: AbortSignal): Promise<void> {
    this.update(id, { db: this.db.value });
    try {
      this.update(id, { answer: await this.replyTo(line, signal) });
    } catch (error) {
      this.update(id, { answer: (error as Error).message, isError: true });
    }
    this.running.delete(id);
  }

  private update(id: number, change: Partial<ConsoleEntry>): void {
    this.entries.value = this.entries.value.map((entry) => (entry.id === id ? { ...entry, ...change } : entry));
  }

  private async replyTo(line: string, signal: AbortSignal): Promise<string> {
    const words = wordsOf(line);
    if (words === null) throw new Error('A quote is missing, or a closing quote is not followed by a space.');
    const name = words[0].toUpperCase();
    if (NEEDS_CONNECTION.has(name)) {
      throw new Error(`${name} is not supported here, because each line runs in its own session. Use redis-cli.`);
    }
    const db = name === 'SELECT' ? 0 : this.db.value;
    // A pipeline continues after a failed SELECT, so check first that the command would not run in database 0.
    if (db !== 0) await this.api.run(['SELECT', db]);
    const reply = await runCancellable(this.api, words, db, signal);
    if (reply instanceof CommandError) throw reply;
    if (name === 'SELECT') this.db.value = Number(words[1]);
    return replyText(reply, REPLIES_TEXT.test(commandText(line)));
  }
}
