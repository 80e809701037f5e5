/**
 * Runs `skein backup --follow` under a supervisor, and restores the archive to several times. Each result must be a
 * state of a master, no later than the requested time, with all writes up to the time that the restore prints. No crash
 * may take a part of the stream that the archiver has acknowledged.
 */
import type net from 'node:net';
import { replayArchive } from '../../../../src/tools/backup/archive-choice.ts';
import { batchesOf, filesOf, timelinesOf, timeText } from '../../../../src/tools/backup/archive-files.ts';
import { keepArchive } from '../../../../src/tools/backup/archiver.ts';
import type { FollowOptions } from '../../../../src/tools/backup/backup-options.ts';
import { parseRestoreOptions } from '../../../../src/tools/backup/restore-options.ts';
import type { ToolHost } from '../../../../src/tools/backup/tool-host.ts';
import { BackupError } from '../../../../src/tools/transfer/sync-link.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { State } from '../oracles/values.ts';
import type { Run } from '../run.ts';
import { File } from '../world/disk.ts';
import { EPOCH_MS } from '../world/machine.ts';
import type { Companion } from './list.ts';
import { hasOneStream } from './servers.ts';
import { DIRECTORY, ToolMachine, withReplicationSettings } from './tool-machine.ts';

const ARCHIVE = `${DIRECTORY}/archive`;
const METRICS = `${DIRECTORY}/metrics`;
const RESTORED = `${DIRECTORY}/restored.rdb`;
const RESTART_MS = 100;
const ACKNOWLEDGEMENT = /\r\nACK\r\n\$\d+\r\n(\d+)\r\n$/;

export class Archive implements Companion {
  static readonly actionsPerRound = 6;
  static fits = hasOneStream;
  static prepare = withReplicationSettings;
  private readonly run: Run;
  private readonly tool: ToolMachine;
  private readonly choice: SeededChoice;
  private readonly options: FollowOptions;
  private isWanted = false;
  private supervisor: Promise<void> | null = null;
  private acknowledged = { timeline: 0, offset: 0 };
  /** The times of the actions, which lie in the bursts of the load. */
  private readonly times: number[] = [];
  private readonly restores: { state: State; fromMs: number; toMs: number }[] = [];

  constructor(run: Run) {
    const choice = (this.choice = new SeededChoice(run.plan.seed + 120));
    this.run = run;
    this.tool = new ToolMachine(run, 'archiver', '192.0.2.102');
    this.options = {
      keepMs: choice.one([2000, 10 ** 9, 10 ** 9]),
      snapshotMs: choice.one([1000, 10 ** 8]),
      segmentMs: choice.one([100, 1000, 60_000]),
      metricsFile: METRICS,
    };
  }

  beginRound(): void {
    this.isWanted = true;
    this.supervisor = this.supervise();
  }

  act(choice: SeededChoice): void {
    this.times.push(this.run.scheduler.nowMs);
    if (choice.chance(0.4)) this.tool.injectFault(choice);
  }

  async endRound(): Promise<void> {
    const { run, tool, choice } = this;
    await tool.repaired();
    const repairedMs = Math.floor(run.scheduler.nowMs);
    const findLag = (): string | null =>
      this.completeMs >= repairedMs ? null : `it is complete until ${this.completeMs}`;
    await run.until('the archive', findLag, 'backup');
    this.isWanted = false;
    if (choice.chance(0.5)) tool.machine.process?.sendStopSignal();
    else tool.machine.losePower();
    await this.supervisor;
    const times = this.times.splice(0).filter(() => choice.chance(0.5));
    const ending = await tool.start((host) => {
      this.checkAcknowledged(host);
      for (const ms of times) this.restore(host, ['--until', timeText(EPOCH_MS + Math.floor(ms))]);
      this.restore(host, []);
    });
    if (ending.how === 'exit' && ending.code !== 0) run.history.fail('backup', `a restore fails: ${ending.cause}`);
  }

  check(): void {
    const { history } = this.run;
    for (const { state, fromMs, toMs } of this.restores.splice(0)) {
      history.reach(
        `a restore ${toMs === Infinity ? 'of the whole archive' : 'to a time'} is compared with the history`,
      );
      const found = this.tool.masters.findViolation(state, fromMs, toMs);
      if (found !== null)
        history.fail('backup', `the restore is no state between ${fromMs} and ${toMs} ms: ${found.text}`, found.keys);
    }
  }

  /** The time up to which the metrics call the archive complete. */
  private get completeMs(): number {
    const file = this.tool.machine.disk.find(METRICS);
    const text = file instanceof File ? String(file.content.view()) : '';
    return 1000 * Number(/^skein_archive_complete_timestamp_seconds (\S+)/m.exec(text)?.[1]) - EPOCH_MS;
  }

  private async supervise(): Promise<void> {
    const { run, tool } = this;
    while (this.isWanted) {
      const ending = await tool.start((host, stop) => {
        this.checkAcknowledged(host);
        return keepArchive(this.withAcknowledgementsNoted(host), tool.sources, ARCHIVE, this.options, stop);
      });
      if (ending.how === 'exit' && ending.code !== 0 && !(tool.hadDiskError && /ENOSPC|EIO/.test(ending.cause)))
        run.history.fail('backup', `the archiver has exited: ${ending.cause}`);
      await run.loop.pause(RESTART_MS);
    }
  }

  private withAcknowledgementsNoted(host: ToolHost): ToolHost {
    const connect = (options: net.NetConnectOpts): net.Socket => {
      const socket = host.network.connect(options);
      const write = socket.write.bind(socket);
      socket.write = (bytes: Buffer | string) => {
        const offset = ACKNOWLEDGEMENT.exec(String(bytes))?.[1];
        if (offset !== undefined)
          this.acknowledged = { timeline: timelinesOf(host.files, ARCHIVE).at(-1)!.number, offset: Number(offset) };
        return write(bytes);
      };
      return socket;
    };
    return { ...host, network: { ...host.network, connect } };
  }

  private checkAcknowledged({ files }: ToolHost): void {
    const { timeline: number, offset } = this.acknowledged;
    const timelines = timelinesOf(files, ARCHIVE);
    const timeline = timelines.at(-1);
    // Retention may have deleted a timeline that has a successor.
    if (number === 0 || (timeline !== undefined && timeline.number > number)) return;
    let end = timeline?.number === number ? filesOf(timeline, 'snapshot').at(-1)!.offset : -1;
    for (const { start, bytes } of end < 0 ? [] : batchesOf(timeline!, end))
      end = Math.max(end, start.offset + bytes.length);
    if (end < offset)
      this.run.history.fail('backup', `timeline ${number} ends at ${end}, but the archiver has acknowledged ${offset}`);
  }

  /** Works like `skein restore --dir`, up to the installation of the file. */
  private restore(host: ToolHost, words: readonly string[]): void {
    const { history } = this.run;
    const options = parseRestoreOptions([ARCHIVE, '--dir', '/data', ...words], {});
    const timelines = timelinesOf(host.files, ARCHIVE);
    const toMs = options.untilMs + 1 - EPOCH_MS;
    try {
      const { data, notes } = replayArchive({ ...options, host, timelines }, options);
      host.say(`restores ${words.join(' ')}: ${notes.join(' ')}`);
      data.saveRdb(RESTORED, { first: 0, end: 1 });
      const complete = /has all writes until (\S+)\./.exec(notes.join('\n'))?.[1];
      const fromMs = complete === undefined ? 0 : Date.parse(complete) - EPOCH_MS;
      this.restores.push({ state: this.tool.read(host, RESTORED), fromMs, toMs });
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      const advice = /To restore the later state.*\n.* (--timeline \d+)/.exec(error.message)?.[1];
      const isTooEarly = options.untilMs < filesOf(timelines[0], 'snapshot')[0].ms;
      if (!isTooEarly && (advice === undefined || options.timeline !== null)) throw error;
      history.reach(`a restore is refused: ${isTooEarly ? 'it is before the first snapshot' : 'many keys are gone'}`);
      if (!isTooEarly) this.restore(host, [...words, ...advice!.split(' ')]);
    }
  }
}
