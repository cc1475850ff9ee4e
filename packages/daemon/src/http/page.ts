/**
 * The status page: one document, its style and its script (page-script.ts), each served as a file of its own.
 */
export const PAGE_HTML = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>dmlog</title>
<link rel="stylesheet" href="page.css">
<link rel="icon" href="data:,">
<script src="page.js" defer></script>
</head>
<body>
<header><h1 id="host">dmlog</h1><p id="daemon" role="status">connecting…</p></header>
<main>
<section aria-labelledby="logs-title">
<h2 id="logs-title">Mirrors</h2>
<p id="none" hidden>There is no mirror yet. This makes one of two devices and keeps its log on a third: <code>dmlogctl mirror create m --leg /dev/a /dev/b --log /dev/log</code></p>
<div class="scroll"><table id="logs"><thead></thead><tbody></tbody></table></div>
<p id="troubles" hidden></p>
</section>
<section id="regions" aria-labelledby="map-title">
<h2 id="map-title">Regions</h2>
<p id="range" aria-live="polite"></p>
<canvas id="map" tabindex="0" role="img" aria-label="Map of the regions"></canvas>
<p id="cell"></p>
<p class="buttons"><button type="button" data-key="-" aria-label="Zoom out">−</button><button type="button" data-key="+" aria-label="Zoom in">+</button><button type="button" data-key="ArrowLeft" aria-label="Move left">←</button><button type="button" data-key="ArrowRight" aria-label="Move right">→</button><button type="button" data-key="0">All</button></p>
<p class="legend"><span><canvas data-state="clean"></canvas>clean</span> <span><canvas data-state="dirty"></canvas>dirty</span> <span><canvas data-state="stale"></canvas>out of sync</span> <span><canvas data-state="work"></canvas>being copied</span></p>
<p class="keys">Keys: <kbd>↑</kbd> <kbd>↓</kbd> mirror, <kbd>+</kbd> <kbd>−</kbd> zoom, <kbd>←</kbd> <kbd>→</kbd> move, <kbd>0</kbd> all. A click on a cell zooms in.</p>
</section>
<section id="cluster" aria-labelledby="cluster-title" hidden>
<h2 id="cluster-title">Cluster</h2>
<p id="place"></p>
<div class="scroll"><table id="members"><thead></thead><tbody></tbody></table></div>
</section>
<section aria-labelledby="requests-title">
<h2 id="requests-title">Requests</h2>
<div class="scroll"><table id="requests"><thead></thead><tbody></tbody></table></div>
</section>
<section aria-labelledby="events-title">
<h2 id="events-title">Events</h2>
<ol id="events" reversed></ol>
</section>
</main>
</body>
</html>
`;

export const PAGE_CSS = `:root {
  color-scheme: light dark;
  --back: #fbfbfa; --ink: #1c1e21; --faint: #5d646c; --line: #d9dcdf; --chosen: #e3eefb; --focus: #1a66c2;
  --good: #1d6b3a; --busy: #8a5a00; --bad: #b3261e;
  --clean: #a9cbe6; --dirty: #d98a00; --stale: #4a0d12; --work: #1a66c2; --mark: #ffffff; --empty: #f3f4f5;
}
@media (prefers-color-scheme: dark) {
  :root {
    --back: #15181b; --ink: #e6e8ea; --faint: #9aa3ab; --line: #33393f; --chosen: #1d3146; --focus: #6db3ff;
    --good: #7fd19a; --busy: #f0b429; --bad: #ff9a8f;
    --clean: #2c4f6b; --dirty: #e39a1b; --stale: #f6cfc8; --work: #6db3ff; --mark: #15181b; --empty: #1b1f23;
  }
}
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 76rem; padding: 1rem; background: var(--back); color: var(--ink); font: 15px/1.45 system-ui, sans-serif; }
header { display: flex; flex-wrap: wrap; gap: 0 1rem; align-items: baseline; border-bottom: 1px solid var(--line); }
h1 { font-size: 1.3rem; margin: 0 0 .4rem; }
h2 { font-size: 1rem; margin: 1.2rem 0 .4rem; }
p { margin: .3rem 0; }
header p, .keys, #cell, #range, .legend { color: var(--faint); }
#cell { min-height: 1.45em; }
.scroll { overflow-x: auto; }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; }
th, td { text-align: left; padding: .25rem .7rem .25rem 0; border-bottom: 1px solid var(--line); white-space: nowrap; }
th { font-weight: 600; color: var(--faint); }
td.number, th.number { text-align: right; }
tbody tr[aria-selected] { cursor: pointer; }
tbody tr[aria-selected="true"] { background: var(--chosen); }
.good { color: var(--good); } .busy { color: var(--busy); } .bad { color: var(--bad); font-weight: 600; }
#logs td:first-child { white-space: normal; overflow-wrap: anywhere; min-width: 6.5rem; font-weight: 600; }
#map { display: block; width: 100%; height: 12rem; border: 1px solid var(--line); cursor: zoom-in; }
code { background: var(--empty); border: 1px solid var(--line); border-radius: 3px; padding: 0 .3em; overflow-wrap: anywhere; }
button { min-width: 2.4rem; min-height: 2.2rem; margin-right: .3rem; border: 1px solid var(--line); border-radius: 4px; background: var(--empty); color: var(--ink); font: inherit; cursor: pointer; }
:focus-visible { outline: 2px solid var(--focus); outline-offset: 2px; }
#troubles { white-space: pre-line; overflow-wrap: anywhere; }
.legend span { white-space: nowrap; margin-right: .8em; }
.legend canvas { width: 13px; height: 13px; margin-right: .35em; vertical-align: -1px; }
kbd { border: 1px solid var(--line); border-radius: 3px; padding: 0 .3em; font: inherit; }
#events { margin: 0; padding-left: 2.2rem; max-height: 16rem; overflow-y: auto; }
#events b { font-weight: 600; }
.number + :not(.number) { padding-left: .9rem; }
.silent #daemon { color: var(--bad); font-weight: 600; }
.silent main { filter: grayscale(1); opacity: .6; }
@media (max-width: 34rem) {
  #requests { font-size: .8rem; }
  #requests th { white-space: normal; vertical-align: bottom; }
  #requests tr > :nth-child(3), #requests tr > :nth-child(5) { display: none; }
}
`;
