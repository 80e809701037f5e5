/** The keys as a tree of their prefixes. It shows the keys that SCAN has found so far, and the user asks for more. */

import { signal } from '@preact/signals';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { type Bytes, shownName, textOfBytes } from '../byte-string.ts';
import { KeyLink } from '../key-link.tsx';
import { useRetry } from '../loaded-answer.ts';
import type { PermittedApi } from '../permitted-api.ts';
import { Refusal } from '../refusal.tsx';
import { percent, wholeNumber } from '../units.ts';
import { type KeyFilter, NameScan } from './name-scan.ts';
import { levelOf } from './prefix-tree.ts';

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

/** Scans in rounds. The names of a round replace the earlier names only when it ends, so open folders stay open. */
class TreeScan {
  readonly state = signal<ScanState>({ names: [], stage: 'busy', error: null });
  /** Null while the tree is not shown. A round ends when its scan is no longer this one. */
  private scan: NameScan | null = null;

  /** Starts again with `scan`, and finds at least as many names as are shown. */
  start(scan: NameScan): Promise<void> {
    this.scan = scan;
    return this.runRound(Math.max(ROUND_NAMES, this.state.value.names.length));
  }

  stop(): void {
    this.scan = null;
  }

  async runRound(more: number): Promise<void> {
    const { scan, state } = this;
    if (scan === null) return;
    state.value = { ...state.value, stage: 'busy' };
    try {
      const stage = await this.advance(scan, scan.names.size + more);
      if (scan === this.scan) state.value = { names: [...scan.names], stage, error: null };
    } catch (error) {
      if (scan === this.scan) state.value = { ...state.value, stage: 'paused', error: error as Error };
    }
  }

  private async advance(scan: NameScan, wanted: number): Promise<ScanState['stage']> {
    for (let step = 0; step < ROUND_STEPS && scan.names.size < wanted && scan === this.scan; step++) {
      await scan.step(KEYS_PER_STEP);
      if (scan.isDone) return 'done';
      if (scan.names.size >= MAX_NAMES || scan.bytes >= MAX_NAME_BYTES) return 'full';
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

/** A new `filter` object or `version` starts the scan again. */
export function KeyTree({ api, version, ...tree }: TreeProps & { api: PermittedApi; version: number }) {
  const scan = useMemo(() => new TreeScan(), [tree.filter]);
  const { names, stage, error } = scan.state.value;
  const start = () => void scan.start(new NameScan(api, tree.filter));
  useEffect(() => {
    start();
    return () => scan.stop();
  }, [scan, version]);
  useRetry(error, start);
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
        <button type="button" disabled={stage !== 'paused'} onClick={() => scan.runRound(ROUND_NAMES)}>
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
          <button type="button" disabled={text === null} onClick={() => rest.onList(`${text}*`)}>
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
        <bdi class="code">{shownName(label)}</bdi>
        <span class="number">{wholeNumber(count)}</span>
        <span class="quiet number share">{percent(Math.round((count / level.total) * 1000) / 1000)}</span>
      </button>
      {isOpen ? <Level {...level} /> : null}
    </li>
  );
}
