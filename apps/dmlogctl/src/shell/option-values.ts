/** Parsers for the values of options. */
import { COLUMNS, type ColumnName } from '@dmlog/control/internal';
import { RequestType } from '@dmlog/protocol';
import { InvalidArgumentError } from 'commander';

export function columnNames(text: string): ColumnName[] {
  return text.split(',').map((argument) => {
    // As it is typed, or as the title has it.
    const name = argument.trim().toLowerCase().replaceAll(' ', '-');
    if (Object.hasOwn(COLUMNS, name)) return name as ColumnName;
    throw new InvalidArgumentError(`There is no column ${JSON.stringify(argument)}.`);
  });
}

export function number(text: string): number {
  if (/^[0-9]{1,12}(\.[0-9]+)?$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be a number.');
}

export function wholeNumber(text: string): number {
  if (/^[0-9]{1,12}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be a whole number.');
}

export function upperCase(text: string, before: string[] | undefined): string[] {
  const name = text.toUpperCase();
  if (!Object.hasOwn(RequestType, name))
    throw new InvalidArgumentError(`The types are ${Object.keys(RequestType).join(', ')}.`);
  return [...(before ?? []), name];
}
