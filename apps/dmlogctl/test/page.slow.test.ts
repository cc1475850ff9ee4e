import os from 'node:os';
import { describeUnless } from '@dmlog/config/describe-unless';
import { RequestType as R } from '@dmlog/protocol';
import type { Page, Route } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Browser, browserObstacle, picture } from './helpers/browser.js';
import { TestDaemon } from './helpers/daemon.js';
import { CLUSTER, DEGRADED } from './helpers/status.js';

/**
 * The status page of a daemon, in a browser. Set DMLOG_PAGE_PICTURES to a directory to keep what it looked
 * like.
 */
const REGIONS = 2 ** 26;

describeUnless(browserObstacle())('the status page', () => {
  let browser: Browser | undefined;

  beforeAll(async () => {
    browser = await Browser.start();
  }, 120_000);

  afterAll(() => browser?.close());

  /** A daemon with a large log and a small one, and its page. */
  async function open(): Promise<{ daemon: TestDaemon; page: Page; errors: string[] }> {
    const daemon = await TestDaemon.start({ http: '127.0.0.1:0' });
    await daemon.resume('u-large-one', `${2 * REGIONS} core 2 nosync`);
    await daemon.resume('u-2', '65536 core 1024');
    const { page, errors } = await (browser as Browser).open(daemon.httpPort);
    await page.waitForFunction(() => document.querySelectorAll('#logs tbody tr').length === 2);
    // From here on it is told of whatever happens.
    await page.waitForFunction(() => document.querySelectorAll('#events li').length >= 2);
    return { daemon, page, errors };
  }

  const rangeShows = (page: Page, text: string) =>
    page.waitForFunction((wanted) => document.getElementById('range')?.textContent?.includes(wanted), text);

  it('shows logs, a map, requests and events, and zooms into 2^26 regions by keyboard', async () => {
    const { daemon, page, errors } = await open();
    await daemon.ask('u-large-one', R.MARK_REGION, [REGIONS / 2 + 5]);
    await daemon.ask('u-large-one', R.SET_REGION_SYNC, [7, 0]);
    await page.click('#logs tbody tr:has-text("u-large-one")');
    await rangeShows(page, 'regions 0 to 67,108,863 of 67,108,864');
    await rangeShows(page, '1 dirty, 1 out of sync');
    await page.waitForFunction(() => document.getElementById('events')?.textContent?.includes('out-of-sync'));
    await page.waitForFunction(() =>
      document.getElementById('requests')?.textContent?.includes('MARK_REGION'),
    );
    await picture(page, 'light');

    // Each + halves what is seen, about its middle.
    await page.keyboard.press('+');
    await rangeShows(page, 'regions 16,777,216 to 50,331,647');
    for (let i = 0; i < 16; i++) await page.keyboard.press('+');
    // On its way the page shows wider maps, some of them with one region in a cell too.
    await page.waitForFunction(() => document.getElementById('map')?.getAttribute('data-cells') === '512');
    await rangeShows(page, '1 in a cell; 1 dirty, 0 out of sync');
    await picture(page, 'zoomed');
    await page.keyboard.press('ArrowRight');
    await rangeShows(page, 'regions 33,554,432 to 33,554,943');
    await page.keyboard.press('-');
    await page.keyboard.press('0');
    await rangeShows(page, 'regions 0 to 67,108,863');
    // The other log by keyboard, wherever it stands in the table.
    const before = await page.textContent('#range');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('ArrowDown');
    const down = await page.textContent('#logs tr[aria-selected="true"]');
    await page.keyboard.press('ArrowUp');
    await page.keyboard.press('ArrowUp');
    await page.waitForFunction(
      (was) => document.querySelector('#logs tr[aria-selected="true"]')?.textContent !== was,
      down,
    );
    expect(before).not.toBeNull();
    expect(errors).toEqual([]);
    await page.close();
  });

  it('follows the dark mode of the system, and text of a table never becomes markup', async () => {
    const { daemon, page, errors } = await open();
    await daemon.resume('<img/src=x/onerror=alert(1)>', '65536 core 1024');
    await page.waitForFunction(() => document.getElementById('logs')?.textContent?.includes('<img/src=x'));
    expect(await page.locator('#logs img').count()).toBe(0);
    const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    await page.emulateMedia({ colorScheme: 'light' });
    const light = await background();
    await page.emulateMedia({ colorScheme: 'dark' });
    expect(await background()).not.toBe(light);
    await rangeShows(page, 'regions 0 to');
    await picture(page, 'dark');
    await page.setViewportSize({ width: 420, height: 800 });
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(420);
    await picture(page, 'narrow');
    expect(errors).toEqual([]);
    await page.close();
  });

  it('has the host in its title, and what is wrong first, at 1280 and at 400 pixels', async () => {
    const { daemon, page, errors } = await open();
    await daemon.ask('u-2', R.SET_REGION_SYNC, [7, 0]);
    await page.waitForFunction((host) => document.title === `✗ 1 · ${host} · dmlog`, os.hostname());
    expect(await page.textContent('h1')).toBe(os.hostname());
    expect(await page.textContent('#logs tbody tr:first-child td.bad')).toBe('✗ leg failed');
    for (const width of [1280, 400]) {
      await page.setViewportSize({ width, height: 800 });
      for (const [column, title] of ['Name', 'Health', 'In sync'].entries()) {
        const cell = page.locator('#logs tr').first().locator('th').nth(column);
        expect(await cell.textContent()).toBe(title);
        const box = await cell.boundingBox();
        expect((box?.x ?? width) + (box?.width ?? 0), `${title} at ${width}`).toBeLessThanOrEqual(width);
      }
    }
    expect(errors).toEqual([]);
    await page.close();
  });

  it('shows errors and the slowest answers at 400 pixels, without scrolling', async () => {
    const { page } = await open();
    await page.setViewportSize({ width: 400, height: 800 });
    const box = await page.locator('#requests th').last().boundingBox();
    expect((box?.x ?? 400) + (box?.width ?? 1)).toBeLessThanOrEqual(400);
    await page.close();
  });

  it('zooms and moves by buttons, and says how to make a mirror where there is none', async () => {
    const { daemon, page, errors } = await open();
    await page.click('#logs tbody tr:has-text("u-2")');
    await rangeShows(page, 'regions 0 to 63 of 64');
    await page.click('[aria-label="Zoom in"]');
    await rangeShows(page, 'regions 16 to 47 of 64');
    await page.click('[aria-label="Move right"]');
    await rangeShows(page, 'regions 32 to 63 of 64');
    await page.click('[aria-label="Zoom out"]');
    await rangeShows(page, 'regions 0 to 63 of 64');
    expect(await page.isVisible('#none')).toBe(false);
    await page.evaluate(() =>
      new MutationObserver(() => {
        if (document.body.classList.contains('silent')) console.error('the page says that nobody answers');
      }).observe(document.body, { attributes: true }),
    );
    // The logs go between the page's two questions: for the status, and for the regions of one of them.
    const removeLogs = async (route: Route): Promise<void> => {
      for (const uuid of ['u-2', 'u-large-one']) await daemon.ask(uuid, R.DTR);
      await route.continue();
    };
    await page.route('**/api/regions?*', removeLogs, { times: 1 });
    await page.waitForSelector('#none:has-text("dmlogctl create")', { state: 'visible' });
    expect(await page.isVisible('#map')).toBe(false);
    expect(errors).toEqual([expect.stringContaining('404')]);
    await page.close();
  });

  it('shows which regions each node of a clustered log has marked, and recovers, and what is wrong', async () => {
    const { page, errors } = await open();
    // What a clusterd says; the rest of the page is as it is.
    await page.route('**/api/status', async (route) => {
      const response = await route.fetch();
      const status = await response.json();
      for (const log of status.logs) log.cluster = CLUSTER;
      status.logs[0].troubles.push({ isBad: true, what: 'm goes on without sdb', advice: 'replace <old>' });
      await route.fulfill({ response, json: status });
    });
    await page.waitForFunction(() => document.querySelectorAll('#members tbody tr').length === 2);
    const rows = await page
      .locator('#members tbody tr')
      .evaluateAll((found) =>
        found.map((row) => Array.from(row.querySelectorAll('td'), (cell) => cell.textContent).slice(-2)),
      );
    expect(rows).toEqual([
      ['0-3, 7, …', '-'],
      ['9', '12-14'],
    ]);
    expect(await page.textContent('#troubles:visible')).toBe('m goes on without sdb\n→ replace <old>');
    expect(errors).toEqual([]);
    await page.close();
  });

  it("shows each mirror's legs, with what they lack and their repaired sectors, at 400 pixels too", async () => {
    const { page, errors } = await open();
    expect(await page.isVisible('#legs')).toBe(false);
    await page.route('**/api/status', async (route) => {
      const response = await route.fetch();
      const status = await response.json();
      Object.assign(status.logs[0], DEGRADED);
      await route.fulfill({ response, json: status });
    });
    await page.setViewportSize({ width: 400, height: 800 });
    await page.waitForSelector('#legs tbody tr');
    expect(await page.locator('#legs td').allTextContents()).toEqual([
      ...['m', 'sda', '✓ complete', 'nothing', '24'],
      ...['m', 'sdb', '✗ missing', 'up to 2 MiB', '0'],
    ]);
    const box = await page.locator('#legs th').last().boundingBox();
    expect((box?.x ?? 400) + (box?.width ?? 1)).toBeLessThanOrEqual(400);
    expect(errors).toEqual([]);
    await page.close();
  });

  it('shows how long requests take now, not since the start of the daemon', async () => {
    const { page, errors } = await open();
    // A daemon that has answered a million flushes at once, and since a moment answers them after half a
    // second.
    let slow = 0;
    await page.route('**/api/requests', (route) => {
      const totals = { type: 'FLUSH', requests: 1e6 + slow, errors: 0, timed: 1e6 + slow, timedSeconds: 1 };
      return route.fulfill({
        json: { boundsSeconds: [1e-3, 1], types: [{ ...totals, buckets: [1e6, slow++, 0] }] },
      });
    });
    await page.reload();
    await page.waitForFunction(() =>
      document.querySelector('#requests tbody tr:only-child')?.textContent?.endsWith('≤ 1.0 s≤ 1.0 s'),
    );
    expect(errors).toEqual([]);
    await page.close();
  });

  it('says when the daemon does not answer any more', async () => {
    const { daemon, page } = await open();
    await daemon.closeHttp();
    await page.waitForFunction(() =>
      document.getElementById('daemon')?.textContent?.includes('does not answer'),
    );
    // The last look stays on the page, and must not pass for the present.
    expect(await page.title()).toBe(`✗ no answer · ${os.hostname()} · dmlog`);
    expect(await page.isVisible('.silent #daemon')).toBe(true);
    await page.close();
  });
});
