/**
 * A disk whose power can be cut: an ext4 image on a loop device, which the kernel shuts down without flushing its
 * journal. Unsynced data is lost, including names and renames. The kernel can also make the disk read-only while files
 * are open for writing, as it does after an error. This needs root, mount, mkfs.ext4 and perl.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { waitUntil } from '../../support/wait-until.ts';

/** EXT4_IOC_SHUTDOWN with the flag "do not flush the log". */
const CUT_POWER = 'open(my $d, "<", $ARGV[0]) or die; my $flag = pack("L", 2); ioctl($d, 0x8004587d, $flag) // die $!';

const run = (program: string, ...args: string[]): void => void execFileSync(program, args, { stdio: 'pipe' });

export class LoopDisk {
  /** The mount point. */
  readonly directory: string;
  private readonly home: string;
  private readonly image: string;

  /** The image is created below `parent`. */
  constructor(megabytes: number, parent = tmpdir()) {
    this.home = mkdtempSync(join(parent, 'skein-disk-'));
    this.directory = join(this.home, 'mounted');
    this.image = join(this.home, 'image');
    mkdirSync(this.directory);
    run('truncate', '-s', `${megabytes}M`, this.image);
    run('mkfs.ext4', '-q', this.image);
    this.mount();
  }

  private mount(): void {
    run('mount', '-o', 'loop,errors=remount-ro', this.image, this.directory);
  }

  /** Cuts the power. Every system call on a file of this disk fails from now on. */
  cutPower(): void {
    run('perl', '-e', CUT_POWER, this.directory);
  }

  /** Triggers an ext4 error, so that the disk rejects writes until it is remounted. */
  becomeReadOnly(): void {
    const device = execFileSync('findmnt', ['-n', '-o', 'SOURCE', this.directory], { encoding: 'utf8' }).trim();
    writeFileSync(`/sys/fs/ext4/${basename(device)}/trigger_fs_error`, '1');
  }

  /**
   * Gives the image space for all blocks that are in use, and none for the free blocks. If the file system of the image
   * is then full, the writeback of new data fails as on a thin-provisioned volume, while the metadata can be written.
   */
  provisionThinly(): void {
    run('fallocate', '-l', String(statSync(this.image).size), this.image);
    run('fstrim', this.directory);
  }

  /** Remounts the disk. All processes with open files on it must have exited. */
  async restore(): Promise<void> {
    await this.unmount();
    this.mount();
  }

  private async unmount(): Promise<void> {
    await waitUntil('the disk is free', () => spawnSync('umount', [this.directory]).status === 0);
    // A mount namespace that another test created in the meantime contains a copy of the mount. That copy would keep
    // the failed file system alive, and the next mount would reuse it. Removing the mount point unmounts all copies.
    rmdirSync(this.directory);
    mkdirSync(this.directory);
    await waitUntil('the loop device is free', () => execFileSync('losetup', ['-j', this.image]).length === 0);
  }

  async remove(): Promise<void> {
    await this.unmount();
    rmSync(this.home, { recursive: true, force: true });
  }
}

/** Probes whether this machine allows creating a loop disk and making it read-only. */
export const canMakeReadOnly = (): Promise<boolean> => canMake((disk) => disk.becomeReadOnly());

/** Probes whether this machine allows creating a loop disk and cutting its power. */
export const canMakeDisks = (): Promise<boolean> => canMake((disk) => disk.cutPower());

async function canMake(use: (disk: LoopDisk) => void): Promise<boolean> {
  try {
    const disk = new LoopDisk(8);
    use(disk);
    await disk.remove();
    return true;
  } catch {
    return false;
  }
}
