/** Three Skein processes, with default settings unless others are given. */
import { RaftGroup } from '../../../test/e2e/raft/raft-group.ts';
import { freePort, type Options } from '../../../test/support/server-process.ts';
import { bundledSkein } from '../../support/run-options.ts';
import { MEMBERS, type MeasuredGroup, type ReadMode, type StoreClient, VALUE } from './measured-group.ts';

const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;

export class SkeinGroup implements MeasuredGroup {
  readonly name = 'Skein';
  readonly modes = ['log', 'index', 'lease', 'stale', 'after'] as const;
  readonly group = new RaftGroup();
  private readonly settings: Options;

  constructor(settings: Options) {
    this.settings = settings;
  }

  get pids(): number[] {
    return this.group.nodes.map(({ pid }) => pid);
  }

  async start(): Promise<void> {
    const { group } = this;
    const command = await bundledSkein();
    while (group.nodes.length < MEMBERS) {
      const [first] = group.nodes;
      const role: Options = first ? { 'raft-join': `127.0.0.1:${first.port}` } : { raft: 'yes' };
      await group.add(
        {},
        { command, startsOver: true, skeinOptions: { ...this.settings, ...role, 'raft-port': await freePort() } },
      );
    }
    await group.untilVoters(MEMBERS);
  }

  async leader(): Promise<number> {
    return this.group.nodes.indexOf(await this.group.leader());
  }

  private async argumentsOf(mode: ReadMode): Promise<string[]> {
    if (mode !== 'after') return mode === 'stale' ? ['1000'] : [];
    const writer = await (await this.group.leader()).connect();
    await writer.must('SET', 'token', VALUE);
    const token = await writer.must('CLIENT', 'TOKEN');
    writer.close();
    return [String(token)];
  }

  async connect(member: number, mode: ReadMode): Promise<StoreClient> {
    const connection = await this.group.nodes[member].connect();
    await connection.must('CLIENT', 'CONSISTENCY', mode, ...(await this.argumentsOf(mode)));
    const call = async (request: string, expected: string) => {
      connection.send(request);
      const reply = await connection.nextReply();
      if (!reply.includes(expected)) throw new Error(`Skein replied with ${reply}`);
    };
    return {
      write: (key) => call(`*3\r\n$3\r\nSET\r\n${bulk(key)}${bulk(VALUE)}`, '+OK'),
      read: (key) => call(`*2\r\n$3\r\nGET\r\n${bulk(key)}`, VALUE),
      close: () => connection.close(),
    };
  }

  kill(member: number): Promise<unknown> {
    return this.group.nodes[member].kill();
  }

  async restart(member: number): Promise<void> {
    await this.group.restart(this.group.nodes[member]);
    await this.group.untilApplied();
  }

  remove(): Promise<void> {
    return this.group.removeAll();
  }
}
