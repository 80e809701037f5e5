/** The state that lasts from sign-in to sign-out, and is preserved when the user switches views. */

import { ConsoleLog } from './console/console-log.ts';
import { BigKeySearch } from './hot-spots/big-key-search.ts';
import { KeyList } from './keys/key-list.ts';
import { LiveStats } from './live-stats.ts';
import { type LoginError, ServerApi } from './server-api.ts';

/** Starts polling the statistics immediately. `end` stops the polling and any running search for big keys. */
export class Session {
  readonly api: ServerApi;
  readonly live: LiveStats;
  readonly keys: KeyList;
  readonly bigKeys: BigKeySearch;
  readonly console: ConsoleLog;

  constructor(api: ServerApi, onLoginRefused: (error: LoginError) => void) {
    this.api = api;
    this.live = new LiveStats(api, onLoginRefused);
    this.keys = new KeyList(api);
    this.bigKeys = new BigKeySearch(api);
    this.console = new ConsoleLog(new ServerApi(api.login, true));
  }

  end(): void {
    this.live.stop();
    this.bigKeys.stop();
  }
}
