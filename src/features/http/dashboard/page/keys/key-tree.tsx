/** The keys as a tree of their prefixes. It shows the keys that SCAN has found so far, and the user asks for more. */

import { signal } from '@preact/signals';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { type Bytes, shownBytes, textOfBytes } from '../byte-string.ts';
import { KeyLink } from '../key-link.tsx';
import { Refusal } from '../refusal.tsx';
import type { ServerApi } from '../server-api.ts';
import { percent, wholeNumber } from '../units.ts';
import { type KeyFilter, scanCommand } from './key-list.ts';
import { levelOf, patternOf } from './prefix-tree.ts';

const KEYS_PER_STEP = 1000;
/** One round ends when it has found this many more names, or after this many steps. */
const ROUND_NAMES = 10_000;
const ROUND_STEPS = 200;
/**
 * Limits on the names that the page stores. Beyond them, scanning stops and the user must narrow the tree with a
 * filter.
 */
const MAX_NAMES = 200_000;
const MAX_NAME_BYTES = 32 * 1024 * 1024;
const SHOWN = 100;

interface ScanState {
  readonly names: readonly Bytes[];
  readonly stage: 'busy' | 'paused' | 'full' | 'done';
  readonly error: Error | null;
}

class NameScan {
  readonly state = signal<ScanState>({ names: [], stage: 'busy', error: null });
  isStopped = false;
  private readonly api: ServerApi;
  private readonly filter: KeyFilter;
  private readonly names = new Set<Bytes>();
  private bytes = 0;
  private cursor: Bytes = '0';

  constructor(api: ServerApi, filter: KeyFilter) {
    this.api = api;
    this.filter = filter;
  }

  async runRound(): Promise<void> {
    this.state.value = { ...this.state.value, stage: 'busy' };
    try {
      const stage = await this.scan(this.names.size + ROUND_NAMES);
      this.state.value = { names: [...this.names], stage, error: null };
    } catch (error) {
      this.state.value = { ...this.state.value, stage: 'paused', error: error as Error };
    }
  }

  private async scan(wanted: number): Promise<ScanState['stage']> {
    for (let step = 0; step < ROUND_STEPS && this.names.size < wanted && !this.isStopped; step++) {
      const command = scanCommand(this.filter, this.cursor, KEYS_PER_STEP);
      const [cursor, names] = (await this.api.run(command, this.filter.db)) as [Bytes, Bytes[]];
      this.cursor = cursor;
      for (const name of names) {
        this.names.add(name);
        this.bytes += name.length;
      }
      if (cursor === '0') return 'done';
      if (this.names.size >= MAX_NAMES || this.bytes >= MAX_NAME_BYTES) return 'full';
    }
    return 'paused';
  }
}

interface TreeProps {
  readonly filter: KeyFilter;
  readonly current: Bytes | null;
  /** Shows the list of the keys that match the pattern. */
  readonly onList: (pattern: string) => void;
}

/** A new `filter` object starts the scan again. */
export function KeyTree({ api, ...tree }: TreeProps & { api: ServerApi }) {
  const scan = useMemo(() => new NameScan(api, tree.filter), [api, tree.filter]);
  const { names, stage, error } = scan.state.value;
  useEffect(() => {
    void scan.runRound();
    return () => {
      scan.isStopped = true;
    };
  }, [scan]);
  const count = `${wholeNumber(names.length)} ${names.length === 1 ? 'key' : 'keys'}`;
  const status = {
    busy: 'Searching …',
    paused: `The first ${count}`,
    full: `${count}; filter to see others`,
    done: count,
  };
  return (
    <>
      <div class="tree">
        {error === null ? <Level {...tree} names={names} prefix="" total={names.length} /> : <Refusal error={error} />}
      </div>
      <footer class="pages">
        <span class="quiet" role="status">
          {status[stage]}
        </span>
        <button type="button" disabled={stage !== 'paused'} onClick={() => scan.runRound()}>
          Scan more
        </button>
      </footer>
    </>
  );
}

interface LevelProps extends TreeProps {
  readonly names: readonly Bytes[];
  readonly prefix: Bytes;
  readonly total: number;
}

function Level({ names, prefix, ...rest }: LevelProps) {
  const { folders, keys } = useMemo(() => levelOf(names, prefix), [names, prefix]);
  const hidden = Math.max(0, folders.length - SHOWN) + Math.max(0, keys.length - SHOWN);
  const text = textOfBytes(prefix);
  return (
    <ul>
      {folders.slice(0, SHOWN).map(([folder, inside]) => (
        <Folder key={folder} {...rest} names={inside} prefix={folder} label={folder.slice(prefix.length)} />
      ))}
      {keys.slice(0, SHOWN).map((name) => (
        <li key={`key ${name}`}>
          <KeyLink db={rest.filter.db} name={name} isCurrent={name === rest.current} />
        </li>
      ))}
      {hidden === 0 ? null : (
        <li class="more">
          <button type="button" disabled={text === null} onClick={() => rest.onList(patternOf(text ?? ''))}>
            {wholeNumber(hidden)} more: show as a list
          </button>
        </li>
      )}
    </ul>
  );
}

function Folder({ label, ...level }: LevelProps & { label: Bytes }) {
  const [isOpen, setIsOpen] = useState(false);
  const count = level.names.length;
  return (
    <li class="folder">
      <button type="button" aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
        <bdi class="code">{shownBytes(label)}</bdi>
        <span class="number">{wholeNumber(count)}</span>
        <span class="quiet number share">{percent(Math.round((count / level.total) * 1000) / 1000)}</span>
      </button>
      {isOpen ? <Level {...level} /> : null}
    </li>
  );
}
