/** Starts Redis Sentinels that monitor one master. Each has its own configuration file, which it rewrites. */
import type { RespClient } from '../../support/resp-client.ts';
import { STOCK } from '../../support/server-command.ts';
import { type ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const COUNT = 3;
const QUORUM = 2;
export const MASTER = 'group';

const configOf = (masterPort: number): string => `
sentinel monitor ${MASTER} 127.0.0.1 ${masterPort} ${QUORUM}
sentinel down-after-milliseconds ${MASTER} 1000
sentinel failover-timeout ${MASTER} 10000
`;

export class Sentinels {
  readonly ports: readonly number[];
  private readonly clients: RespClient[];

  private constructor(ports: number[], clients: RespClient[]) {
    this.ports = ports;
    this.clients = clients;
  }

  /** Resolves when all Sentinels know each other and `replicas` replicas. `group` stops their processes. */
  static async start(group: ServerGroup, masterPort: number, replicas: number): Promise<Sentinels> {
    const clients: RespClient[] = [];
    const ports: number[] = [];
    for (let i = 0; i < COUNT; i++) {
      const start = { command: STOCK, config: configOf(masterPort), options: { sentinel: [] } };
      const process = group.add(await ServerProcess.spawn(start));
      ports.push(process.port);
      await waitUntil('the sentinel answers', async () => {
        const client = await process.connect().catch(() => null);
        if (client !== null) clients.push(client);
        return client !== null;
      });
    }
    const knows = async (client: RespClient): Promise<boolean> => {
      const fields = (await client.call('SENTINEL', 'MASTER', MASTER)) as string[];
      const value = (name: string): number => Number(fields[fields.indexOf(name) + 1]);
      return value('num-slaves') === replicas && value('num-other-sentinels') === COUNT - 1;
    };
    for (const client of clients) await waitUntil('the sentinel knows all others', () => knows(client));
    return new Sentinels(ports, clients);
  }

  /** Returns the port of the master according to the first Sentinel. */
  async masterPort(): Promise<number> {
    const [, port] = (await this.clients[0].call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', MASTER)) as string[];
    return Number(port);
  }
}
