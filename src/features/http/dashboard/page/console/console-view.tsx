/** A terminal-style console: Tab completes, and the arrow keys recall earlier lines. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Action, ActionDialog } from '../action-dialog.tsx';
import { usePermittedCommands } from '../permitted-commands.ts';
import { type CommandHelp, completionsOf, helpFor } from './command-help.ts';
import type { ConsoleEntry, ConsoleLog } from './console-log.ts';
import { isDestructive } from './destructive-commands.ts';

const SHOWN_COMPLETIONS = 8;

/** Shows `log` and runs lines through it. A destructive command needs a confirmation. */
export function ConsoleView({ log }: { log: ConsoleLog }) {
  const entries = log.entries.value;
  const [action, setAction] = useState<Action | null>(null);
  const end = useRef<HTMLDivElement>(null);
  // Keep the newest line in view.
  useEffect(() => end.current?.scrollIntoView({ block: 'nearest' }), [entries]);

  const run = (line: string) => {
    if (!isDestructive(line)) return log.run(line);
    setAction({
      title: 'Run this command?',
      text: line,
      confirm: 'Run',
      isDangerous: true,
      run: async () => log.run(line),
    });
  };
  return (
    <section class="card terminal" aria-label="Console">
      <div class="log" role="log">
        {entries.length === 0 ? <p class="empty">Enter commands as in redis-cli, such as SCAN 0 MATCH user:*</p> : null}
        {entries.map((entry) => (
          <Entry key={entry.id} entry={entry} onCancel={() => log.cancel(entry.id)} />
        ))}
        <div ref={end} />
      </div>
      <CommandInput log={log} entries={entries} onRun={run} />
      {action === null ? null : <ActionDialog action={action} onClose={() => setAction(null)} />}
    </section>
  );
}

function Entry({ entry: { db, line, answer, isError }, onCancel }: { entry: ConsoleEntry; onCancel: () => void }) {
  return (
    <div class="entry">
      <div class="line">
        <span class="quiet">{promptOf(db)}</span> <bdi>{line}</bdi>
      </div>
      {answer === null ? (
        <p class="running">
          <span class="quiet">Waiting for the reply …</span>
          <button type="button" onClick={onCancel}>
            Cancel
          </button>
        </p>
      ) : (
        <pre class={isError ? 'problem' : ''}>{answer}</pre>
      )}
    </div>
  );
}

function promptOf(db: number): string {
  return db === 0 ? '>' : `db ${db} >`;
}

interface CommandInputProps {
  readonly log: ConsoleLog;
  readonly entries: readonly ConsoleEntry[];
  readonly onRun: (line: string) => void;
}

function CommandInput({ log, entries, onRun }: CommandInputProps) {
  const permitted = usePermittedCommands();
  const mayReadHelp = permitted.has('command|docs');
  useEffect(() => {
    if (mayReadHelp) void log.loadHelp();
  }, [log, mayReadHelp]);
  const help = log.help.value.filter(({ fullName }) => permitted.has(fullName));
  const db = log.db.value;
  const [line, setLine] = useState('');
  /** The position in the history, counted backwards. 0 is the new line. */
  const [back, setBack] = useState(0);
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => input.current?.focus(), []);
  const completions = completionsOf(help, line).slice(0, SHOWN_COMPLETIONS);
  const complete = ({ name }: CommandHelp) => {
    setLine(`${name} `);
    input.current?.focus();
  };
  const goBack = (step: number) => {
    const lines = entries.map((entry) => entry.line).filter((one, i, all) => one !== all[i + 1]);
    const target = Math.min(lines.length, Math.max(0, back + step));
    setBack(target);
    setLine(target === 0 ? '' : lines[lines.length - target]);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === 'Tab' && !event.shiftKey && completions.length > 0) complete(completions[0]);
    else if (event.key === 'ArrowUp') goBack(1);
    else if (event.key === 'ArrowDown') goBack(-1);
    else if (event.key === 'l' && event.ctrlKey) log.clear();
    else return;
    event.preventDefault();
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    if (line.trim() === '') return;
    onRun(line.trim());
    setLine('');
    setBack(0);
  };
  return (
    <form class="prompt" onSubmit={submit}>
      <Completions completions={completions} help={helpFor(help, line)} onChoose={complete} />
      <label>
        <span class="quiet">{promptOf(db)}</span>
        <span class="unseen">Command</span>
        <input
          ref={input}
          value={line}
          onInput={(event) => setLine(event.currentTarget.value)}
          onKeyDown={onKeyDown}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          aria-describedby="command-help"
        />
        <button type="submit" class="main">
          Run
        </button>
      </label>
    </form>
  );
}

interface CompletionsProps {
  readonly completions: readonly CommandHelp[];
  readonly help: CommandHelp | undefined;
  readonly onChoose: (help: CommandHelp) => void;
}

function Completions({ completions, help, onChoose }: CompletionsProps) {
  return (
    <div class="help" id="command-help">
      {help === undefined ? null : (
        <p>
          <b>{help.name}</b> <span class="code">{help.syntax}</span> <span class="quiet">{help.summary}</span>
        </p>
      )}
      {completions.length === 0 ? null : (
        <ul aria-label="Completions">
          {completions.map((one) => (
            <li key={one.name}>
              <button type="button" tabIndex={-1} onClick={() => onChoose(one)}>
                {one.name}
              </button>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}
