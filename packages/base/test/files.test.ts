import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { writeWhole } from '../src/index.js';

describe('writeWhole', () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'dmlog-files-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it('leaves the text of one writer when several write at once', async () => {
    const path = join(directory, 'file');
    const texts = ['long'.repeat(1000), 'shorter'.repeat(10), 'x'];
    await Promise.all(texts.map((text) => writeWhole(path, text)));
    expect(texts).toContain(readFileSync(path, 'utf8'));
    expect(readdirSync(directory)).toEqual(['file']);
  });

  it('keeps a private file and its new directory from other users', async () => {
    const path = join(directory, 'state/file');
    await writeWhole(path, 'text', { isPrivate: true });
    expect([path, dirname(path)].map((one) => statSync(one).mode & 0o777)).toEqual([0o600, 0o700]);
  });

  it('leaves nothing behind when it fails', async () => {
    mkdirSync(join(directory, 'taken'));
    await expect(writeWhole(join(directory, 'taken'), 'text')).rejects.toMatchObject({ code: 'EISDIR' });
    expect(readdirSync(directory)).toEqual(['taken']);
  });
});
