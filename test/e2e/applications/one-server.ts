/** The server that the tests of one file share. */
import { afterAll, afterEach, beforeAll } from 'vitest';
import { ServerGroup } from '../../support/server-process.ts';
import { SHAPES, startShape } from '../clients/client-shapes.ts';

export interface OneServer {
  /** The port is set once the tests run. */
  readonly port: number;
  /** These functions run after each test, in reverse order. */
  readonly closers: (() => unknown)[];
}

/** Starts a server before the tests of the calling file and stops it after them. */
export function oneServer(): OneServer {
  const servers = new ServerGroup();
  const closers: (() => unknown)[] = [];
  let port = 0;
  beforeAll(async () => {
    port = (await startShape(servers, SHAPES[0])).port;
  });
  afterEach(async () => {
    for (const close of closers.splice(0).reverse()) await close();
  });
  afterAll(() => servers.removeAll());
  return {
    get port() {
      return port;
    },
    closers,
  };
}
