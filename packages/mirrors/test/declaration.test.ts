import { describe, expect, it } from 'vitest';
import { formatDeclaration, parseDeclaration, withDeclaredLegs } from '../src/index.js';

const SOURCE = '/etc/dmlog/mirrors.d/data.toml';
const LEGS = 'legs = ["/dev/disk/by-id/a", "/dev/disk/by-id/b"]\n';

describe('a declaration', () => {
  it('says what a mirror is, under the name of its file', () => {
    const text = `${LEGS}log = '/dev/vg/log' # small\nsize = "1.5G"\nregionSize = 524288\nwaitSeconds = 5\n`;
    expect(parseDeclaration(text, SOURCE)).toEqual({
      name: 'data',
      legs: ['/dev/disk/by-id/a', '/dev/disk/by-id/b'],
      log: '/dev/vg/log',
      size: '1.5G',
      regionSize: '524288',
      waitSeconds: 5,
    });
  });

  it('is read again as it was written', () => {
    const declared = {
      name: 'data',
      legs: ['/dev/disk/by-id/a', '/dev/mapper/vg-b'],
      log: '/dev/sdc1',
      uuid: 'LVM-x',
      clustered: true,
    };
    expect(parseDeclaration(formatDeclaration(declared), SOURCE)).toEqual(declared);
  });

  it.each([
    ['nothing', '', /data\.toml: `legs` is missing: write legs = \[/],
    ['one leg', '\nlegs = ["/dev/a"]', /data\.toml:2: `legs`: .* at least two/],
    ['a leg twice', 'legs = ["/dev/a", "/dev/a"]', /:1: `legs`: .*twice/],
    ['a leg that is no path', 'legs = ["sda", "/dev/b"]', /:1: `legs`: write the path of a device/],
    [
      'a leg by its file system',
      'legs = ["/dev/disk/by-uuid/1", "/dev/b"]',
      /:1: `legs`: that names a file system/,
    ],
    [
      'a misspelt key',
      `${LEGS}\nregion-size = "1M"`,
      /:3: unknown key `region-size`; the keys are legs, log, .*regionSize/,
    ],
    ['an open string', `${LEGS}log = "/dev/c`, /:2: .*legs = \[/],
    ['needsLog, and no log', `${LEGS}needsLog = true`, /:2: `needsLog`: it needs a log device/],
    [
      'needsLog in a cluster',
      `${LEGS}needsLog = true\nclustered = true\nlog = "/dev/c"`,
      /:2: `needsLog`: it is only for bare mirrors that are not clustered/,
    ],
    ['a wait without an end', `${LEGS}waitSeconds = 1e9`, /:2: `waitSeconds`/],
  ])('with %s is refused, with its line and what to write', (_, text, message) => {
    expect(() => parseDeclaration(text, SOURCE)).toThrow(message);
  });

  it.each(['my mirror.toml', '...toml', '.toml'])('in a file called %s names no mirror', (file) => {
    expect(() => parseDeclaration(LEGS, `/etc/dmlog/mirrors.d/${file}`)).toThrow(/named after the mirror/);
  });
});

describe('other legs in a declaration', () => {
  it('leave everything else as a person wrote it', () => {
    const text =
      '# mine\nlegs = [ # two ]\n  "/dev/a]", # left\n  \'/dev/b\'\n] # end\nlog = "/dev/c" # [fast]\n';
    const changed = withDeclaredLegs(text, SOURCE, ['/dev/a]', '/dev/new']);
    expect(changed).toBe('# mine\nlegs = [\n  "/dev/a]",\n  "/dev/new",\n] # end\nlog = "/dev/c" # [fast]\n');
  });

  it('are not guessed where they stand in another way', () => {
    expect(() =>
      withDeclaredLegs('"l\\u0065gs" = ["/dev/a", "/dev/b"]', SOURCE, ['/dev/a', '/dev/c']),
    ).toThrow(/write legs = \["\/dev\/a","\/dev\/c"\]/);
  });
});
