/** The state that lasts from sign-in to sign-out, and is preserved when the user switches views. */

import { ConsoleLog } from './console/console-log.ts';
import { BigKeySearch } from './hot-spots/big-key-search.ts';
import { KeyList } from './keys/key-list.ts';
import { LiveStats } from './live-stats.ts';
import type { PermittedCommands } from './permitted-commands.ts';
import { type LoginError, ServerApi } from './server-api.ts';

/** Starts polling the statistics immediately. `end` stops the polling, the searches and the console's commands. */
export class Session {
  readonly api: ServerApi;
  readonly permitted: PermittedCommands;
  readonly live: LiveStats;
  readonly keys: KeyList;
  readonly bigKeys: BigKeySearch;
  readonly console: ConsoleLog;

  constructor(api: ServerApi, permitted: PermittedCommands, onLoginRefused: (error: LoginError) => void) {
    this.api = api;
    this.permitted = permitted;
    this.live = new LiveStats(api, permitted, onLoginRefused);
    this.keys = new KeyList(api);
    this.bigKeys = new BigKeySearch(api);
    this.console = new ConsoleLog(new ServerApi(api.login, true));
    // The browser may keep a page that the user has left in its back/forward cache, with its connections open.
    addEventListener('pagehide', this.console.cancelAll);
  }

  end(): void {
    this.live.stop();
    this.keys.stop();
    this.bigKeys.stop();
    this.console.cancelAll();
    removeEventListener('pagehide', this.console.cancelAll);
  }
}
