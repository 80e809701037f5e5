/** Network addresses as text. */

/** Returns `host:port` as CLIENT LIST and URLs have it, with an IPv6 address in brackets; `?:0` without a host. */
export function addressText(host: string | undefined, port: number | undefined): string {
  if (host === undefined) return '?:0';
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Returns the host of such a text: `127.0.0.1` for `127.0.0.1:6379`, `::1` for `[::1]:6379`. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '');
}

/** Returns true for the IP addresses by which a machine reaches only itself, and false for all names. */
export function isLoopback(host: string): boolean {
  return /^((::ffff:)?127\.\d+\.\d+\.\d+|::1)$/.test(host);
}

/** Works like `isLoopback` for a text of `addressText`. It allocates nothing, so it can be asked for each client. */
export function isLoopbackAddress(address: string): boolean {
  return /^(127\.[\d.]+|\[(::1|::ffff:127\.[\d.]+)\]):\d+$/.test(address);
}

/** Returns the address at which this machine reaches a listener. Nobody can connect to the one that stands for all. */
export function reachableHost(listening: string): string {
  return listening === '0.0.0.0' ? '127.0.0.1' : listening === '::' ? '::1' : listening;
}
