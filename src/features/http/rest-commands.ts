/**
 * Runs commands through Upstash's REST interface.
 *
 *   GET /set/key/value                    a command
 *   POST /set/key?EX=10                   with the last argument in the body, before the options of the query
 *   POST /            ["SET","key","v"]   a command
 *   POST /pipeline    [["GET","a"],…]     several, one after the other
 *   POST /multi-exec  [["GET","a"],…]     several, as a transaction
 */
import type { CommandArgument, CommandWords } from './command-frames.ts';
import { checkAvailableOverHttp, parseJson, readBatch, validateCommand } from './command-words.ts';
import type { HttpExchange } from './http-exchange.ts';
import { JsonReplies } from './json-replies.ts';
import { jsonFitsHeap } from './json-size.ts';
import { RawAnswer } from './raw-answer.ts';
import { RestAnswer } from './rest-answer.ts';
import { TransactionAnswer } from './transaction-answer.ts';

/**
 * Runs the command formed by the path segments, then the body of a POST or PUT (unless empty), then the query
 * parameters.
 */
export function runFromPath(exchange: HttpExchange): void {
  const words: CommandArgument[] | null = exchange.pathSegments();
  if (words === null) return;
  const options = exchange.query === '' ? [] : queryWords(exchange.query);
  const { method } = exchange.request;
  if (method !== 'POST' && method !== 'PUT') return runOne(exchange, words.concat(options));
  exchange.readBody((body) =>
    runOne(exchange, body.length === 0 ? words.concat(options) : [...words, body, ...options]),
  );
}

/** Converts a query string to command arguments: `EX=10&NX` gives EX, 10 and NX. Skips `_token`. */
function queryWords(query: string): string[] {
  const words: string[] = [];
  for (const [name, value] of new URLSearchParams(query))
    if (name !== '_token') words.push(...(value === '' ? [name] : [name, value]));
  return words;
}

/**
 * Reads and parses the JSON body, and passes the value to `take`. Responds with status 413 instead if the body is too
 * large.
 */
export function readJson(exchange: HttpExchange, take: (value: unknown) => void): void {
  exchange.readBody((body) => {
    if (jsonFitsHeap(body)) take(parseJson(body));
    else exchange.fail(413, 'OOM the body needs more memory than the heap limit allows');
  });
}

/** Runs the command given as a JSON array in the body. Responds with status 400 if the body is not a valid command. */
export function runFromBody(exchange: HttpExchange): void {
  readJson(exchange, (words) => {
    const errorText = validateCommand(words);
    if (errorText === null) runOne(exchange, words as CommandWords);
    else exchange.fail(400, errorText);
  });
}

function runOne(exchange: HttpExchange, words: CommandWords): void {
  const refusal = checkAvailableOverHttp(words, exchange.client.server.commands);
  if (refusal !== null) return exchange.fail(400, refusal);
  run(exchange, [words], true);
}

/**
 * Runs the commands and sends their replies. With `isSingle`, the reply is not wrapped in an array, and the HTTP status
 * reflects a command error.
 */
function run(exchange: HttpExchange, commands: readonly CommandWords[], isSingle: boolean): void {
  const { headers } = exchange.request;
  const format = headers['upstash-response-format'] ?? 'json';
  if (format === 'json') {
    const json = isSingle
      ? new JsonReplies(0, 0, exchange.wantsBase64)
      : new JsonReplies(commands.length, 1, exchange.wantsBase64);
    exchange.client.run(commands, new RestAnswer(exchange, json, isSingle));
  } else if (format === 'resp2' && !exchange.wantsBase64) {
    exchange.client.run(commands, new RawAnswer(exchange, commands.length));
  } else exchange.fail(400, 'ERR Upstash-Response-Format must be json, or resp2 without Upstash-Encoding');
}

/**
 * Reads and validates the array of commands in the body, and passes it to `run`. Responds with status 400 if it is
 * invalid.
 */
function withBatch(exchange: HttpExchange, run: (commands: CommandWords[]) => void): void {
  readJson(exchange, (value) => {
    const commands = readBatch(value, exchange.client.server.commands);
    if (typeof commands === 'string') exchange.fail(400, commands);
    else run(commands);
  });
}

/** Runs the commands in the body in order, but not atomically. A command that fails does not stop the later ones. */
export function runPipeline(exchange: HttpExchange): void {
  withBatch(exchange, (commands) => run(exchange, commands, false));
}

/**
 * Runs the commands in the body between MULTI and EXEC. If a command cannot be queued, responds with its error and
 * status 400.
 */
export function runTransaction(exchange: HttpExchange): void {
  withBatch(exchange, (commands) => {
    const answer = new RestAnswer(exchange, new JsonReplies(0, 1, exchange.wantsBase64), true);
    exchange.client.run([['MULTI'], ...commands, ['EXEC']], new TransactionAnswer(exchange, commands.length, answer));
  });
}
