/**
 * The `prepare` script, which builds dist/ for `npm pack` and `npm publish`, and when another project installs Skein
 * from a git URL or a directory. npm also runs it after a clone's own `npm install`, which needs no build.
 *
 * This file is JavaScript, so that `npm install` succeeds on an old Node.js, and `npm start` names the needed version.
 */
import { execSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';

/** The root of the project in which the user has run npm. npm runs this script in the root of Skein. */
const installer = process.env.npm_config_local_prefix ?? '.';
if (['pack', 'publish'].includes(process.env.npm_command) || realpathSync(installer) !== realpathSync('.')) {
  if (!existsSync('node_modules/rolldown')) {
    // With `--global`, npm installs no development dependencies, and links to a clone that it then deletes.
    console.error(
      'Skein cannot be built without its development dependencies. In a directory, run `npm install` first.\n' +
        'For a global installation from a git URL, run `npm pack URL`, and install the file that it writes.',
    );
    process.exit(1);
  }
  execSync('node build/build.ts', { stdio: 'inherit' });
}
