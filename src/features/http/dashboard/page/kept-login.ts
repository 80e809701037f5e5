/** The login is kept until the tab is closed, so that the page can be loaded again. Other tabs and later visits do not see it. */
import type { Login } from './server-api.ts';

const NAME = 'login';

export function keptLogin(): Login | null {
  try {
    return JSON.parse(sessionStorage.getItem(NAME) ?? 'null');
  } catch {
    return null; // A browser can refuse the storage.
  }
}

export function keepLogin(login: Login): void {
  try {
    sessionStorage.setItem(NAME, JSON.stringify(login));
  } catch {}
}

export function forgetLogin(): void {
  try {
    sessionStorage.removeItem(NAME);
  } catch {}
}
