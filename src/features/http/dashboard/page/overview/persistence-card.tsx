/** Shows the state of the AOF or the Raft log, and of RDB snapshots: whether the data would survive a crash. */
import { Fact, Part } from '../card-parts.tsx';
import type { InfoFields, ServerSnapshot } from '../server-snapshot.ts';
import { shortBytes, shortDuration, shortNumber } from '../units.ts';

/** Measures the age of the last save by the server's clock, not the browser's. */
export function PersistenceCard({ now }: { now: ServerSnapshot }) {
  return (
    <section class="card persistence" aria-labelledby="persistence">
      <header>
        <h2 id="persistence">Persistence</h2>
      </header>
      {now.info.number('raft_enabled') === 1 ? <RaftLog info={now.info} /> : <Journal info={now.info} />}
      <Snapshot info={now.info} nowMs={now.timeMs} />
    </section>
  );
}

/** The Raft log replaces the AOF, although INFO reports the AOF as enabled. */
function RaftLog({ info }: { info: InfoFields }) {
  const disk = info.text('raft_disk');
  const problem = disk !== 'ok' ? `disk ${disk}` : info.number('disk_slow') === 1 ? 'slow disk' : null;
  return (
    <Part title="Raft log" state={problem ?? 'on'} isBad={problem !== null}>
      <Fact name="Voters">{info.number('raft_voters')}</Fact>
      <Fact name="Regions">{info.number('raft_regions')}</Fact>
    </Part>
  );
}

function Journal({ info }: { info: InfoFields }) {
  if (info.number('aof_enabled') === 0) {
    return (
      <Part title="AOF" state="off">
        <p class="quiet">Changes since the last snapshot are lost if the server stops without saving.</p>
      </Part>
    );
  }
  const isBroken = info.text('aof_last_write_status') !== 'ok';
  const isRewriting = info.number('aof_rewrite_in_progress') === 1;
  const hasFailed = info.text('aof_last_bgrewrite_status') !== 'ok';
  const isSlow = info.number('disk_slow') === 1;
  const activity = isRewriting ? 'being rewritten' : 'on';
  const state = isBroken ? 'cannot be written' : isSlow ? 'slow disk' : activity;
  return (
    <Part title="AOF" state={state} isBad={isBroken || isSlow} progress={isRewriting ? progressOf(info) : undefined}>
      <Fact name="Size">{shortBytes(info.number('aof_current_size'))}</Fact>
      <Fact name="Not synced yet">{shortBytes(info.number('aof_unsafe_bytes'))}</Fact>
      <Fact name="Slow syncs">{shortNumber(info.number('aof_delayed_fsync'))}</Fact>
      <Fact name="Last rewrite">{hasFailed ? 'failed' : rewriteText(info)}</Fact>
    </Part>
  );
}

function rewriteText(info: InfoFields): string {
  const seconds = info.number('aof_last_rewrite_time_sec');
  return seconds < 0 ? 'none yet' : `took ${shortDuration(seconds)}`;
}

function Snapshot({ info, nowMs }: { info: InfoFields; nowMs: number }) {
  const isSaving = info.number('rdb_bgsave_in_progress') === 1;
  const hasFailed = info.text('rdb_last_bgsave_status') !== 'ok';
  const savedSeconds = info.number('rdb_last_save_time');
  const isFirst = info.number('rdb_saves') === 0;
  // A replica also counts the keys of its master's snapshot, which need not be on its disk.
  const loadedKeys = isFirst && info.text('role') === 'master' ? info.number('rdb_last_load_keys_loaded') : 0;
  const unsaved = loadedKeys > 0 ? 'loaded' : 'not saved since startup';
  const state = isSaving ? 'being written' : hasFailed ? 'last one failed' : isFirst ? unsaved : 'saved';
  return (
    <Part title="Snapshot" state={state} isBad={hasFailed} progress={isSaving ? progressOf(info) : undefined}>
      {loadedKeys > 0 ? <Fact name="Keys loaded">{shortNumber(loadedKeys)}</Fact> : null}
      <Fact name={isFirst ? 'Server started' : 'Last saved'}>{shortDuration(nowMs / 1000 - savedSeconds)} ago</Fact>
      <Fact name="Changes since then">{shortNumber(info.number('rdb_changes_since_last_save'))}</Fact>
    </Part>
  );
}

function progressOf(info: InfoFields): number {
  const total = info.number('current_save_keys_total');
  return total === 0 ? 0 : Math.min(1, info.number('current_save_keys_processed') / total);
}
