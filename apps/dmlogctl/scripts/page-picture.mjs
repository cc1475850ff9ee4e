/**
 * Makes the README's picture: the status page of the built `dmlogctl demo`, while a leg is missing. Needs
 * Debian's chromium. With a folder as its argument, it puts whole pages there instead: light, dark and narrow.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';

const PROGRAM = fileURLToPath(new URL('../dist/cli.cjs', import.meta.url));
const PICTURE = fileURLToPath(new URL('../../../docs/status-page.png', import.meta.url));
const WIDTH = 1300;
const [folder] = process.argv.slice(2);

const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--disable-lcd-text'] });
const demo = spawn(process.execPath, [PROGRAM, 'demo'], { stdio: ['ignore', 'pipe', 'inherit'] });
try {
  const [said] = await once(demo.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
  const page = await browser.newPage({ viewport: { width: WIDTH, height: 900 } });
  page.setDefaultTimeout(120_000);
  await page.goto(/http:\S+/.exec(String(said))[0]);
  await page.click('#logs tr:has-text("home")');
  // By then the map has something to show.
  await page.locator('#legs td', { hasText: /up to [2-9]\d\d/ }).waitFor();
  if (folder === undefined) {
    const { y, height } = await page.locator('#regions').boundingBox();
    await page.screenshot({ path: PICTURE, clip: { x: 0, y: 0, width: WIDTH, height: y + height + 10 } });
  } else {
    for (const [name, colorScheme, width] of [
      ['light', 'light', WIDTH],
      ['dark', 'dark', 1400],
      ['narrow', 'light', 390],
    ]) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 900 });
      // The second answer comes after the map was drawn from the first.
      for (const _ of [1, 2]) await page.waitForResponse('**/api/regions?*');
      await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
    }
  }
} finally {
  demo.kill('SIGINT');
  await browser.close();
}
