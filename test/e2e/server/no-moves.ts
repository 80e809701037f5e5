import type { Plant } from '../../support/planted-server.ts';

/** Keeps all connections on their workers, as when sockets cannot read into a static buffer. */
export const NO_MOVES: Plant = {
  file: 'src/server/main/acceptor.ts',
  text: 'staticReader === true &&',
  replacement: 'false &&',
};
