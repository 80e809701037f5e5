/** Reads commands from the terminal or from standard input, and runs them until the end. */
import { readFileSync } from 'node:fs';
import { fromByteString, splitWords } from '../../config/settings-words.ts';
import { fileText, linesOf } from '../../config/typed-files.ts';
import { meansAbsent } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import type { ClientSession } from './client-session.ts';
import { CommandHelp, NO_HELP } from './command-help.ts';
import { HistoryFile, personalFile } from './history-file.ts';
import { LineEditor } from './line-editor.ts';
import { type LineSource, PipedLines } from './line-source.ts';
import { leadingInteger } from './option-values.ts';

/** The elapsed time is printed for commands that take at least this long. */
const SLOW_MS = 500;

const READING = 'Reading messages... (press Ctrl-C to quit or any key to type command)';

/** Runs commands until the input ends or the user quits. Returns the exit status. */
export async function runPrompt(session: ClientSession): Promise<number> {
  const prompt = new CommandPrompt(session);
  await prompt.run();
  return 0;
}

class CommandPrompt {
  private readonly session: ClientSession;
  private help = NO_HELP;
  private history: HistoryFile | null = null;
  private showsHints = true;

  constructor(session: ClientSession) {
    this.session = session;
  }

  async run(): Promise<void> {
    const { session } = this;
    const notice = process.stdin.isTTY && process.stdout.isTTY ? READING : '';
    const lines = process.stdin.isTTY ? await this.openEditor() : new PipedLines(process.stdin);
    for (;;) {
      const line = await lines.next(session.prompt);
      if (line === null) {
        // In subscribed mode, the end of input only leaves that mode (by reconnecting), and does not exit.
        if (session.isSubscribed && (await session.connect())) continue;
        break;
      }
      if ((await this.runLine(line)) === 'quit') break;
      if (session.isSubscribed) await session.showMessages(lines.activity(), notice);
    }
    lines.close();
  }

  private async openEditor(): Promise<LineSource> {
    this.readPreferences();
    await this.loadHelp();
    this.history = new HistoryFile(personalFile('REDISCLI_HISTFILE', '.rediscli_history'));
    return new LineEditor({
      history: this.history.lines,
      help: () => this.help,
      showsHints: () => this.showsHints,
      interrupt: () => this.session.abort(),
    });
  }

  private readPreferences(): void {
    const path = personalFile('REDISCLI_RCFILE', '.redisclirc');
    if (path === null) return;
    try {
      for (const line of linesOf(fileText(readFileSync(path)))) {
        const words = splitWords(line) ?? [];
        if (words.length > 0) this.setPreference(words, '.redisclirc: ');
      }
    } catch (error) {
      const isAbsent = isSystemError(error) && meansAbsent(error);
      if (!isAbsent) process.stderr.write(`${path} cannot be read: ${(error as Error).message}\n`);
    }
  }

  private async runLine(line: string): Promise<'quit' | undefined> {
    const { console: terminal } = this.session;
    const words = splitWords(line);
    if (words === null) {
      this.history?.add(fromByteString(line), []);
      terminal.print('Invalid argument(s)\n');
      return;
    }
    if (words.length === 0) return;
    const repeats = words.length > 1 && /^[+-]?\d+$/.test(words[0]);
    const command = repeats ? words.slice(1) : words;
    const repeat = repeats ? leadingInteger(words[0]) : 1;
    if (repeat <= 0) {
      terminal.print('Invalid redis-cli repeat command option value.\n');
      return;
    }
    this.history?.add(fromByteString(line), command);
    return this.runWords(command, repeat);
  }

  private async runWords(words: readonly string[], repeat: number): Promise<'quit' | undefined> {
    const { session } = this;
    const name = words[0].toLowerCase();
    if (name === 'quit' || name === 'exit') return 'quit';
    if (name.startsWith(':')) this.setPreference(words, '');
    else if (name === 'help' || name === '?') await this.showHelp(words.slice(1));
    else if (name === 'clear' && words.length === 1) session.console.print('\x1b[H\x1b[2J');
    else if (name === 'connect' && words.length === 3) {
      session.address = { ...session.address, socket: '', host: words[1], port: leadingInteger(words[2]) };
      await session.connect();
    } else {
      const startMs = performance.now();
      await session.run(words, repeat);
      const elapsedMs = performance.now() - startMs;
      if (elapsedMs >= SLOW_MS && session.options.format === 'text')
        session.console.print(`(${(elapsedMs / 1000).toFixed(2)}s)\n`);
      // Retry loading the help, because the server may have rejected COMMAND DOCS before authentication.
      if (this.history !== null && (name === 'auth' || name === 'hello')) await this.loadHelp();
    }
  }

  private async loadHelp(): Promise<void> {
    if (this.help.isEmpty) this.help = await CommandHelp.load(this.session);
  }

  private async showHelp(topic: readonly string[]): Promise<void> {
    if (!this.session.hasLink) await this.session.connect();
    await this.loadHelp();
    this.session.console.print(this.help.text(topic));
  }

  private setPreference(words: readonly string[], origin: string): void {
    const { console: terminal } = this.session;
    const [command, value] = words.map((word) => word.toLowerCase());
    if (command !== ':set' || value === undefined)
      terminal.print(`${origin}unknown redis-cli internal command '${words[0]}'\n`);
    else if (value === 'hints' || value === 'nohints') this.showsHints = value === 'hints';
    else terminal.print(`${origin}unknown redis-cli preference '${words[1]}'\n`);
  }
}
