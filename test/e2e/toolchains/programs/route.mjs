/** A route handler of Next.js. */
import { createServer } from 'skein-server';
import useServers from '../use-servers.cjs';

export const dynamic = 'force-dynamic';

export async function GET() {
  return new Response(await useServers(createServer).catch((error) => error.stack));
}
