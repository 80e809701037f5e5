/** The server configurations for tests with real clients: one per socket reader, and a single one for Redis. */
import { serverUnderTest } from '../../support/server-command.ts';
import type { ServerGroup, ServerProcess, StartOptions } from '../../support/server-process.ts';

export interface Shape {
  readonly reader: 'static' | 'data';
}

/** Plain `data` events are tested too, because Node versions whose sockets cannot be wrapped use them. */
export const SHAPES: readonly Shape[] =
  serverUnderTest().kind === 'stock' ? [{ reader: 'static' }] : [{ reader: 'static' }, { reader: 'data' }];

export function startShape(
  servers: ServerGroup,
  { reader }: Shape,
  changes: Partial<StartOptions> = {},
): Promise<ServerProcess> {
  return servers.start({
    command: serverUnderTest(),
    skeinOptions: { workers: 2, shards: 2 },
    env: reader === 'data' ? { SKEIN_READER: 'data' } : {},
    ...changes,
  });
}
