/** The interactive line editor: editing, history, completion, and grey syntax hints after the cursor. */

import readline from 'node:readline';
import Denque from 'denque';
import { splitWords, toByteString } from '../../config/settings-words.ts';
import type { CommandHelp } from './command-help.ts';
import type { LineSource } from './line-source.ts';

interface Behaviour {
  readonly history: readonly string[];
  readonly help: () => CommandHelp;
  readonly showsHints: () => boolean;
  /** Handles Ctrl-C while a command runs. */
  readonly interrupt: () => void;
}

/**
 * Takes over standard input and output until `close`. Ctrl-C at the prompt ends the input, and otherwise calls
 * `interrupt`.
 */
export class LineEditor implements LineSource {
  private readonly lines = new Denque<string>();
  private readonly editor: readline.Interface;
  private readonly behaviour: Behaviour;
  private ended = false;
  private isClosed = false;
  private isWaiting = false;
  private willDraw = false;
  private hasHint = false;
  private wake: () => void = () => {};

  constructor(behaviour: Behaviour) {
    this.behaviour = behaviour;
    const { stdin: input, stdout: output } = process;
    const editor = (this.editor = readline.createInterface({
      input,
      output,
      terminal: true,
      historySize: 1000,
      removeHistoryDuplicates: true,
      history: [...behaviour.history].reverse(),
      completer: (line: string) => [behaviour.help().completions(line), line],
    }));
    editor.on('line', (line) => {
      this.lines.push(toByteString(line));
      this.wake();
    });
    editor.on('close', () => {
      this.isClosed = true;
      this.end();
    });
    editor.on('SIGINT', () => {
      if (this.isWaiting) this.end();
      else behaviour.interrupt();
    });
    // Clear the hint before readline handles the key, because the key may submit the line or move the cursor.
    input.prependListener('keypress', () => this.clearHint());
    input.on('keypress', () => {
      this.wake();
      this.drawHintSoon();
    });
  }

  async next(prompt: string): Promise<string | null> {
    if (this.lines.length === 0 && !this.ended) {
      this.editor.setPrompt(prompt);
      // Preserve the cursor position, so that input typed while the last command ran is kept.
      this.editor.prompt(true);
    }
    this.isWaiting = true;
    while (this.lines.length === 0 && !this.ended) await this.activity();
    this.isWaiting = false;
    const line = this.lines.shift();
    if (line !== undefined) return line;
    process.stdout.write('\n');
    // Reset the flag unless the input is really closed, so that a subscriber who pressed Ctrl-C gets another prompt.
    this.ended = this.isClosed;
    return null;
  }

  activity(): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }

  close(): void {
    this.editor.close();
  }

  private end(): void {
    this.ended = true;
    this.wake();
  }

  /** Schedules drawing the hint after readline has redrawn the line, once for all keys that arrive together. */
  private drawHintSoon(): void {
    if (this.willDraw) return;
    this.willDraw = true;
    setImmediate(() => {
      this.willDraw = false;
      this.drawHint();
    });
  }

  private drawHint(): void {
    const { editor, behaviour } = this;
    const { stdout } = process;
    if (!this.isWaiting || this.ended || editor.cursor !== editor.line.length) return;
    const { rows, cols } = editor.getCursorPos();
    const capacity = stdout.columns - cols - 2;
    const hint = rows === 0 && behaviour.showsHints() ? this.hint().slice(0, Math.max(0, capacity)) : '';
    if (hint === '') return;
    this.hasHint = true;
    stdout.write(`\x1b[90m${hint}\x1b[0m`);
    readline.moveCursor(stdout, -hint.length, 0);
  }

  /** Erases the hint. The cursor must be where the hint begins. */
  private clearHint(): void {
    if (this.hasHint) readline.clearLine(process.stdout, 1);
    this.hasHint = false;
  }

  private hint(): string {
    const { line } = this.editor;
    const isAfterBlank = line.endsWith(' ');
    const words = splitWords(toByteString(line)) ?? [];
    const hint = this.behaviour.help().hint(isAfterBlank ? words : words.slice(0, -1));
    return hint === '' || isAfterBlank ? hint : ` ${hint}`;
  }
}
