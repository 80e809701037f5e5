/**
 * The login is kept until the tab is closed, so that the page can be loaded again. Other tabs and later visits do not
 * see it.
 */
import type { Login } from './server-api.ts';

const NAME = 'login';

/** Returns the login of this tab, or null if there is none or the storage cannot be read. */
export function keptLogin(): Login | null {
  try {
    return JSON.parse(sessionStorage.getItem(NAME) ?? 'null');
  } catch {
    return null; // A browser can refuse the storage.
  }
}

/** Stores the login, with its password in plain text, in sessionStorage. A refusal of the browser is ignored. */
export function keepLogin(login: Login): void {
  try {
    sessionStorage.setItem(NAME, JSON.stringify(login));
  } catch {}
}

/** Removes the kept login, if there is one. It never throws. */
export function forgetLogin(): void {
  try {
    sessionStorage.removeItem(NAME);
  } catch {}
}
