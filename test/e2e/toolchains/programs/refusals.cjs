/** Starts a server with the JSON options in the first argument, enables the AOF, and prints the first error. */
const { createServer } = require('skein-server');

async function main() {
  const server = await createServer(JSON.parse(process.argv[2]));
  await server.db.async.call('CONFIG', 'SET', 'appendonly', 'yes').finally(() => server.close());
}

main().catch(({ code, message }) => console.log(`${code}: ${message}`));
