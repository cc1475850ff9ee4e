/** Writes to the document. Data from the daemon becomes text, never markup. */

export function element<Type extends HTMLElement = HTMLElement>(id: string): Type {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`the page has no #${id}`);
  return found as Type;
}

/** A text that stays is not touched, so nothing flickers and the reader's selection stays. */
export function setText(node: Element, text: string): void {
  if (node.textContent !== text) node.textContent = text;
}

export function withText(tag: string, text: string): HTMLElement {
  const node = document.createElement(tag);
  node.textContent = text;
  return node;
}

export interface PageColumn<Row> {
  readonly title: string;
  readonly cell: (row: Row) => string;
  /** Of the title and all cells. */
  readonly classes?: string;
  /** One more class of a cell. */
  readonly classOf?: (row: Row) => string;
}

export function fillTable<Row>(
  table: HTMLTableElement,
  columns: readonly PageColumn<Row>[],
  rows: readonly Row[],
  decorate?: (line: HTMLTableRowElement, row: Row) => void,
): void {
  if (table.tHead === null) {
    const titles = columns.map(({ title, classes = '' }) =>
      Object.assign(withText('th', title), { scope: 'col', className: classes }),
    );
    table
      .createTHead()
      .insertRow()
      .append(...titles);
  }
  const body = table.tBodies[0] ?? table.createTBody();
  while (body.rows.length > rows.length) body.deleteRow(-1);
  rows.forEach((row, i) => {
    const line = body.rows[i] ?? body.insertRow();
    columns.forEach(({ cell, classes = '', classOf }, j) => {
      const box = line.cells[j] ?? line.insertCell();
      setText(box.firstElementChild ?? box.appendChild(document.createElement('span')), cell(row));
      box.className = `${classes} ${classOf?.(row) ?? ''}`.trim();
    });
    decorate?.(line, row);
  });
}

export const formatCount = (count: number): string => count.toLocaleString('en');
