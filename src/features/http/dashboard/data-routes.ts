/**
 * Serves `POST /dashboard-data/<name>`: what the dashboard needs and no command provides. The body is a Question, and
 * the response is `{ result }`, or status 400 with `{ error }`. Each character of a string is one byte.
 */
import type { HttpExchange } from '../http-exchange.ts';
import { readJson } from '../rest-commands.ts';
import { runRedacted } from './redacted-replies.ts';
import { sendOutcome, type Words } from './user-commands.ts';
import { commandsWithWritableKeys, denialIn, runnableCommands, scannableDatabases } from './user-rights.ts';

/** The commands of a request are checked without yielding to other clients, so they and their words are limited. */
const MAX_COMMANDS = 2000;
const MAX_WORDS = 100_000;
const MALFORMED = `ERR the body must be a JSON object, with a database number and at most ${MAX_COMMANDS} commands`;

interface Question {
  readonly db: number;
  readonly commands: readonly Words[];
}

type Answerer = (exchange: HttpExchange, question: Question) => unknown;

const ANSWERS: ReadonlyMap<string, Answerer> = new Map<string, Answerer>([
  ['denials', ({ client }, { db, commands }) => commands.map((words) => denialIn(client.session, words, db))],
  ['commands', ({ client }) => runnableCommands(client.session)],
  ['writers', ({ client }, { db }) => commandsWithWritableKeys(client.session, db)],
  ['databases', ({ client }) => scannableDatabases(client.session)],
  ['redacted', (exchange, { db, commands }) => runRedacted(exchange, commands[0] ?? [''], db)],
  ['prefixes', async (exchange) => (await import('./estimate-answer.ts')).prefixMemoryOf(exchange)],
]);

/** Answers with status 404 for an unknown name. The caller must have authenticated the request. */
export function answerData(exchange: HttpExchange): void {
  const answer = ANSWERS.get(exchange.path.slice('/dashboard-data/'.length));
  if (answer === undefined) return exchange.fail(404, 'ERR unknown path');
  readJson(exchange, (body) => {
    const { databases, placement } = exchange.client.server;
    // A cluster refuses SELECT, and the page's pipeline would then continue in database 0.
    const question = questionOf(body, placement?.splitsBySlot ? 1 : databases);
    if (typeof question === 'string') return exchange.fail(400, question);
    exchange.attempt(() => sendOutcome(exchange, async () => ({ result: await answer(exchange, question) })));
  });
}

/** Validates a parsed body, in which both fields are optional. Returns an error message if it is invalid. */
function questionOf(body: unknown, databases: number): Question | string {
  if (typeof body !== 'object' || body === null) return MALFORMED;
  const { db = 0, commands = [] } = body as Partial<Question>;
  if (!Array.isArray(commands) || commands.length > MAX_COMMANDS || !commands.every(isCommand)) return MALFORMED;
  if (commands.reduce((sum, words) => sum + words.length, 0) > MAX_WORDS) return 'ERR the commands have too many words';
  return Number.isInteger(db) && db >= 0 && db < databases ? { db, commands } : 'ERR DB index is out of range';
}

function isCommand(words: unknown): boolean {
  return Array.isArray(words) && words.length > 0 && words.every((word) => typeof word === 'string');
}
