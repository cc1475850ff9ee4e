import { existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseConfig } from '@dmlog/daemon/internal';
import { beforeAll, describe, expect, inject, it } from 'vitest';
import { buildDeb } from '../src/deb.js';
import { REPOSITORY, readManifest } from '../src/packages.js';
import { must, run } from '../src/run.js';

const { directory, project } = inject('packed');
const work = join(directory, 'deb');
const root = join(work, 'unpacked');
const PROGRAMS = ['singled', 'clusterd', 'dmlogctl'];

let deb: string;
beforeAll(async () => {
  mkdirSync(work, { recursive: true });
  deb = await buildDeb({ nodeModules: join(project, 'node_modules'), directory: work });
  await must('dpkg-deb', ['--extract', deb, root], { cwd: work });
});

describe('the Debian package', () => {
  it('depends on dmsetup and a node that is new enough, and belongs to root', async () => {
    const fields = await must('dpkg-deb', ['--field', deb], { cwd: work });
    expect(fields).toMatch(/^Package: dmlog$/m);
    expect(fields).toMatch(/^Depends: nodejs \(>= 20\.19\), dmsetup$/m);
    const list = await must('dpkg-deb', ['--contents', deb], { cwd: work });
    const owners = new Set(
      list
        .trim()
        .split('\n')
        .map((line) => line.split(/\s+/)[1]),
    );
    expect([...owners]).toEqual(['root/root']);
  });

  it.each(PROGRAMS)('brings %s, which runs from where it is unpacked', async (program) => {
    const { version } = readManifest(join(project, 'node_modules', '@dmlog', program));
    const path = join(root, 'usr/bin', program);
    expect(await must(path, ['--version'], { cwd: root })).toBe(`${version}\n`);
    // It gets as far as to ask a daemon, and says that there is none.
    const { code, stderr } = await run(path, ['status', '--runtime-dir', join(work, 'none')], { cwd: root });
    expect({ code, stderr }).toMatchObject({ code: 69, stderr: expect.stringMatching(/\w/) });
  });

  it('has the status page in each program', () => {
    for (const file of [
      'singled/dist/cli.cjs',
      'clusterd/dist/cli.cjs',
      'dmlogctl/dist/cli.with-daemon.cjs',
    ]) {
      const code = readFileSync(join(root, 'usr/lib/dmlog/node_modules/@dmlog', file), 'utf8');
      for (const part of ['<!doctype html>', 'prefers-color-scheme: dark) {', 'new EventSource('])
        expect(code.includes(part), `${part} in ${file}`).toBe(true);
    }
  });

  it('brings a man page and completions of every program', () => {
    const names = readdirSync(join(root, 'usr/bin'));
    expect(names.sort()).toEqual([...PROGRAMS].sort());
    for (const name of names) {
      for (const path of [
        `usr/share/man/man8/${name}.8.gz`,
        `usr/share/bash-completion/completions/${name}`,
        `usr/share/zsh/vendor-completions/_${name}`,
        `usr/share/fish/vendor_completions.d/${name}.fish`,
      ])
        expect(existsSync(join(root, path)), path).toBe(true);
    }
  });

  it('starts nothing by itself, and its units start what it brings', () => {
    const units = join(root, 'usr/lib/systemd/system');
    const services = readdirSync(units).filter((name) => name.endsWith('.service'));
    expect(services).toEqual(expect.arrayContaining(['singled.service', 'clusterd.service']));
    const onlyStartOthers = ['dmlog-retry@.service', 'dmlog-queue-hide.service'];
    for (const service of services.filter((name) => !onlyStartOthers.includes(name))) {
      const command = /^ExecStart=.*\/usr\/bin\/node (?:@\w+ )?(\S+)/m.exec(
        readFileSync(join(units, service), 'utf8'),
      )?.[1];
      expect(existsSync(join(root, command ?? 'nothing')), `${service}: ${command}`).toBe(true);
    }
    const generator = join(root, 'usr/lib/systemd/system-generators/dmlog-mirrors');
    for (const script of [generator, join(root, 'usr/lib/ocf/resource.d/dmlog/mirror')])
      expect(statSync(script).mode & 0o111).toBe(0o111);
    expect(readdirSync(join(root, 'etc'))).toEqual(['dmlog']);
    expect(readFileSync(join(root, 'usr/lib/sysctl.d/50-dmlog.conf'), 'utf8')).toMatch(
      /^vm\.watermark_boost_factor = 0$/m,
    );
    // For corosync beside clusterd, and not put in force by the installation.
    const examples = join(root, 'usr/share/doc/dmlog/examples/systemd');
    expect(readFileSync(join(examples, 'corosync.service.d/dmlog.conf'), 'utf8')).toContain(
      'DefaultDependencies=no',
    );
    expect(statSync(join(examples, 'system-shutdown/dmlog-corosync')).mode & 0o111).toBe(0o111);
  });

  it('has the files in its copy of dmlogctl that doctor asks an installation by npm to copy', () => {
    const shipped = join(root, 'usr/lib/dmlog/node_modules/@dmlog/dmlogctl/packaging');
    const list = (directory: string) => readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort();
    expect(list(shipped)).toEqual(list(join(REPOSITORY, 'packaging')));
  });

  it('has a resource agent that declares OCF 1.1, and a manual that clones it as pcs wants today', async () => {
    const agent = join(root, 'usr/lib/ocf/resource.d/dmlog/mirror');
    // The exit code "degraded" is not in 1.0.
    expect(await must(agent, ['meta-data'], { cwd: work })).toContain('<version>1.1</version>');
    const manual = readFileSync(join(REPOSITORY, 'docs/operating/pacemaker.md'), 'utf8');
    // pcs deprecates attributes right behind `clone`.
    expect(manual).toMatch(/^pcs resource create .* clone$/m);
  });

  it("has a changelog in Debian's format, which begins with its version", async () => {
    const { version } = readManifest(join(project, 'node_modules', '@dmlog', 'singled'));
    const text = await must('gzip', ['-dc', 'usr/share/doc/dmlog/changelog.gz'], { cwd: root });
    expect(text.startsWith(`dmlog (${version}) unstable; urgency=medium\n\n  [ singled ]\n  * `)).toBe(true);
    expect(text).toMatch(/\n\n -- .* <.*> {2}\w{3}, \d\d \w{3} \d{4} [\d:]{8} \+0000\n$/);
  });

  it('has documentation, and configuration that the daemons read', () => {
    for (const daemon of ['singled', 'clusterd']) {
      const files = [`etc/dmlog/${daemon}.toml`, `usr/share/doc/dmlog/examples/${daemon}.toml`];
      for (const file of files) {
        const path = join(root, file);
        expect(() => parseConfig(readFileSync(path, 'utf8'), path)).not.toThrow();
      }
    }
    expect(existsSync(join(root, 'usr/share/doc/dmlog/operating/failures.md'))).toBe(true);
  });

  it('has alerts that each link to a runbook which it installs', () => {
    const [, ...alerts] = readFileSync(join(root, 'usr/share/doc/dmlog/monitoring/alerts.yml'), 'utf8').split(
      '- alert: ',
    );
    expect(alerts.length).toBeGreaterThan(5);
    for (const alert of alerts) {
      const [, path = '', section] =
        /runbook: (\S+)#(\w+)\n +runbook_url: \w+:\/\/\S+#\2\n/.exec(alert) ?? [];
      expect(readFileSync(join(root, path), 'utf8').toLowerCase()).toContain(`### ${section}\n`);
    }
  });

  it('has the addons of its own architecture only', () => {
    const library = join(root, 'usr/lib/dmlog/node_modules');
    const addons = readdirSync(library, { recursive: true, encoding: 'utf8' }).filter(
      (path) => path.endsWith('.node') && path.includes('prebuilds') && !path.startsWith('netlink'),
    );
    expect(addons.length).toBeGreaterThanOrEqual(3);
    expect(addons.filter((path) => !path.includes(`linux-${process.arch}`))).toEqual([]);
  });

  it('is accepted by dpkg, whose scripts end well, in a root of its own', async () => {
    const data = join(work, 'dpkg');
    for (const folder of ['updates', 'info', 'parts', 'triggers'])
      mkdirSync(join(data, folder), { recursive: true });
    await must('touch', ['status', 'available', 'statoverride'], { cwd: data });
    // The scripts look for systemd and must end well where there is none: run outside of a chroot, they look
    // at this machine, so they are run by hand.
    const scripts = join(work, 'scripts');
    await must('dpkg-deb', ['--control', deb, scripts], { cwd: work });
    for (const script of ['postinst', 'prerm', 'postrm']) {
      const text = readFileSync(join(scripts, script), 'utf8').replaceAll(
        '/run/systemd/system',
        join(work, 'none'),
      );
      for (const argument of ['configure', 'remove', 'upgrade'])
        await must('sh', ['-c', text, script, argument, '0.0.0'], { cwd: work });
    }
    const args = [
      '--admindir',
      data,
      '--instdir',
      join(work, 'installed'),
      '--force-not-root',
      '--force-depends',
    ];
    mkdirSync(join(work, 'installed'));
    await must('dpkg', [...args, '--log', join(work, 'dpkg.log'), '--unpack', deb], { cwd: work });
    const status = await must('dpkg-query', ['--admindir', data, '--status', 'dmlog'], { cwd: work });
    expect(status).toContain('Status: install ok unpacked\n');
    expect(existsSync(join(work, 'installed', 'usr/bin/singled'))).toBe(true);
  });
});
