/** Formats, parses and classifies network address strings. */

/**
 * Formats `host:port` as in CLIENT LIST and URLs, with an IPv6 address in brackets. Returns `?:0` if the host is
 * unknown.
 */
export function addressText(host: string | undefined, port: number | undefined): string {
  if (host === undefined) return '?:0';
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Returns the host of a `host:port` string: `127.0.0.1` for `127.0.0.1:6379`, `::1` for `[::1]:6379`. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '');
}

/** Returns true if `host` is a loopback IP address. Returns false for every host name, including `localhost`. */
export function isLoopback(host: string): boolean {
  return /^((::ffff:)?127\.\d+\.\d+\.\d+|::1)$/.test(host);
}

/**
 * Like `isLoopback`, for a `host:port` string from `addressText`. It allocates nothing, so it can be called for every
 * client.
 */
export function isLoopbackAddress(address: string): boolean {
  return /^(127\.[\d.]+|\[(::1|::ffff:127\.[\d.]+)\]):\d+$/.test(address);
}

/**
 * Returns the address to use for a local connection to a listener. A wildcard address (`0.0.0.0`, `::`) is not a valid
 * destination, so it is mapped to the loopback address.
 */
export function reachableHost(listening: string): string {
  return listening === '0.0.0.0' ? '127.0.0.1' : listening === '::' ? '::1' : listening;
}
