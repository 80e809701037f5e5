/** Reads a password from the terminal without echoing it. */
import readline from 'node:readline/promises';
import { Writable } from 'node:stream';
import { toByteString } from '../../config/settings-words.ts';

/** Prompts on standard error, and returns the password as a byte string. */
export async function askPassword(): Promise<string> {
  process.stderr.write('Please input password: ');
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = readline.createInterface({ input: process.stdin, output: nowhere, terminal: process.stdin.isTTY });
  const password = await lines.question('');
  lines.close();
  process.stderr.write('\n');
  return toByteString(password);
}
