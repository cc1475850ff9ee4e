/** Seeds that have found a fault, each with its story. */
export const STORY_SEEDS = [
  // The log device of one machine fails: at a RESUME that finds no daemon, with a lost state, and at a restart.
  13_000_230,
  13_000_072, 13_000_037,
  // A table with its log in memory is replaced while no daemon runs.
  13_000_143,
  // A leg fails or loses its cache while the log moves between its device and memory.
  13_000_562, 13_401_220, 13_401_268, 13_401_436,
  // The target of a rebuild loses its cache: as the rebuild ends, and during a hand-over.
  13_401_095, 13_401_401, 13_401_763,
  // The log device of a cluster fails while nodes start.
  4_100_032, 4_100_274, 4_100_408,
  // The kernel asks for the sync count before it has raised the event of a failed fsync.
  9_440_054, 9_440_144,
  // The first of three legs fails: after a repeated query of the status, a held table, and the end of a table.
  9_030_124,
  9_030_965, 9_440_235,
  // A disk is pulled and the state is lost during the first start of a cluster.
  10_030_070, 10_540_099,
  // The last current leg dies, and the other begins an epoch with the witness's number.
  11_546_137,
  // Both halves of a cluster of two found the log after a lost state.
  12_544_605,
  // The only node with the state freezes during a copy, while another joins and then founds the log.
  2_540_140,
  // The first of three legs is pulled, and the target of a rebuild fails.
  9_030_650,
  // The first leg loses its cache in a flush that is under way when the mirror is removed.
  11_030_538,
  // A rebuild ends on a node that is cut off, and whose history is then abandoned.
  10_020_332,
  // A labelled mirror grows while the command is killed, a leg dies, or a halted node cannot reach a leg.
  7_420_011, 7_420_018, 7_420_085, 8_420_262,
  // One of three bare legs is dropped, and the first dies in the resync.
  9_002_002, 9_002_596, 9_002_933,
  // The first leg fails during `leg replace`, during a suspend, or just before the state is lost.
  9_002_927, 9_004_480, 9_003_223,
  // The state is lost after all legs have failed.
  9_005_127, 9_006_333,
  // A mirror is removed during a hand-over, started again, and its daemon restarts.
  11_002_857,
  // A table that was replaced reconnects beside the live one.
  9_002_426,
  // The power is cut after a read through the mirror has met a bad sector.
  9_004_964,
  // Both legs fail an fsync under a core log, and work again.
  1_961_535,
  // A halted node has lost its state: its marks block a drop, its daemon restarts, or its table has a pulled disk.
  10_000_862,
  10_000_927, 12_001_257,
  // A bare mirror loses its state: with dirty regions, during a drop, and beside an abandoned table.
  9_000_005, 9_000_042, 9_000_087, 9_000_089, 9_000_481, 9_001_025, 9_001_059,
  // The same in a cluster: during a halt, during a start, and after PRESUSPEND.
  10_000_078, 10_000_769, 10_000_071, 10_000_375,
  // A table is reloaded while its first leg is pulled and the other fails.
  9_000_064,
  // The only clusterd loses its state, and reaches only a leg that was dropped.
  12_000_102,
  // A returning node gives up its state, and the donor of its snapshot loses its own.
  12_000_222,
  // A cluster grows its mirror while a halted daemon restarts, a node starts, or the log device fails.
  3_420_005, 3_420_018, 3_420_111, 4_420_127, 4_422_286, 4_423_737,
  // The log device fails the one read of a starting node that founds the log.
  4_423_268,
  // A founder cannot write its record. It becomes the writer again after another writer has dropped a leg.
  4_422_378,
  // A leg loses its cache in a halt, and the kernel asks for the sync count after POSTSUSPEND.
  6_420_016, 1_401_053, 1_401_314, 1_402_034, 1_403_678, 1_404_096, 1_404_116, 1_404_325, 3_402_080,
  8_825_722,
  // A node reports a lost cache, and hands over before the drop.
  3_402_717,
  // One leg dies and the other is pulled and plugged again. The operator replaces the dead one.
  3_979_732,
  // A disk gets a new id, and replaces another leg. Its former id stays on record.
  8_411_222,
  // The witness fails during the drop of one of three legs. Later the first leg loses its cache.
  7_411_186,
  // One of three disks without an identity is replaced while the first has a bad sector.
  1_980_540,
  // A leg of a cluster loses its cache while the witness is away. The drop ends when the witness is back.
  8_411_410,
  // Both legs fail a direct read, and work again.
  1_979_593,
  // The only complete leg dies, and the operator would replace it by the former leg that has all data.
  8_691_705,
  // A write of clears fails while a FLUSH waits for the next write, which succeeds.
  7_692_859,
  // The first of three legs fails as the mirror starts, and the second as the next table begins.
  7_691_129,
  // Two nodes are cut from each other. Both would change the epoch, or one would erase the other's mark.
  8_660_137, 8_660_227,
  // Bad sectors in labelled legs, also where nothing was written.
  7_690_001, 7_691_672, 8_690_004,
  // The group refuses a reconnect while no leg works, and admits the node during the removal of its mirror.
  8_610_659,
  // `leg replace` is killed, and run again while the cluster is still adding that disk.
  8_822_770,
  // The first leg is pulled from an idle mirror, loses its cache, and returns after a `down`.
  7_611_093,
  // A leg and the witness fail as a table ends, and an fsync waits.
  7_610_734,
  // A table that is reloaded after a lost state has a pulled stale leg.
  7_610_582,
  // The state is lost during a rebuild, and the only complete leg fails.
  7_610_210,
  // One of two nodes loses its path to a new leg while the legs change.
  8_820_863,
  // `up` begins while clusterd makes the mirror of a killed `up` again. It loses the name, or the disks.
  8_819_569, 8_607_752,
  // A node without its state reads the labels while the writer drops a leg.
  8_607_902,
  // The first leg dies during a cluster's rebuild of a third, while another node has leased the region of a read.
  8_650_023,
  8_650_208,
  // The daemon of a core log restarts during a drop, and the remaining leg fails before the next table.
  1_977_013,
  // The daemon dies while it stops a mirror that begins with a stale leg.
  1_950_573,
  // An open mirror gets a table without a complete leg.
  1_901_124, 1_902_850,
  // Such a table's first leg is dead at its start, and then works again.
  1_865_212,
  // The first leg of a table without `handle_errors` dies during a reload.
  1_994_371,
  // The daemon restarts with a refused table, and with the table that it has replaced.
  7_765_158,
  // The first leg fails a hot write, the daemon dies, and the power is cut before the drop.
  7_765_151,
  // A daemon restarts while the only leg, a used disk, cannot be read.
  7_842_808,
  // `up` is killed after clusterd has refused its table, and is run again.
  8_840_021,
  // A node starts on a stale leg, whose label cannot be read when clusterd checks the table.
  8_842_496,
  // A used disk loses its copy of the log, and another node writes a region for the first time before the drop.
  8_810_880,
  // The power is cut during the drop of one of three legs, and the first leg dies in the resync.
  7_773_056,
  // The state is lost during a reload, so both tables reconnect.
  7_600_365, 7_600_516,
  // The state is lost while no complete leg works, and a stale one does.
  7_600_763, 7_601_419, 7_601_593, 7_602_749,
  // A daemon without state can read only a leg that is on its way back.
  7_601_566,
  // The state is lost before the epoch of a replaced leg is settled, and the new leg fails.
  7_604_543,
  // The state is lost between the record of a dead first leg and its drop.
  7_606_499, 7_608_168, 7_608_909, 7_650_003, 7_650_295,
  // The daemon dies after it has answered the RESUME of a reconnect, and only direct reads follow.
  7_651_108,
  // The state is lost during a forced start.
  7_607_919,
  // Both legs of a cluster fail, and only the one that was pulled has the log.
  8_600_716,
  // The writer reads the log while only an inactive table has the new leg, which then misses a first write.
  8_605_044,
  // A node joins with a disk that has lost its cache.
  8_603_590,
  // A table that is suspended, or was replaced, reconnects.
  8_603_105, 8_603_475, 8_603_847, 8_604_761,
  // A node starts the mirror while the only other clusterd restarts without its state.
  8_602_012,
  // Without `handle_errors`, a second leg fails during the drop of the first.
  1_999_738,
  // A used disk misses the first mark of a region, and then is the only complete leg.
  7_605_013,
  // The state is lost during `leg replace`, and the first of two complete legs fails in the rebuild.
  7_605_618,
  // The daemon restarts in the RESUME of `leg replace`, after the record has the new leg.
  7_823_724,
  // A stray RESUME withdraws the survivors of a drop.
  7_603_436,
  // A node loses its state during a halt, with an outdated table, and during `down`.
  8_600_012, 8_600_201, 8_600_554,
  // `up` is killed between load and resume.
  8_811_003,
  // A leg loses its copy of the log at the end of a table, and still fails when the next one begins.
  7_770_046,
  // The only member is pulled, the daemon is upgraded, and the disk comes back under another number.
  7_810_859,
  // The first of three legs and the target of a rebuild fail together, and the target recovers.
  7_812_779,
  // A stale leg fails during `up`, the complete one is pulled before RESUME, and the stale one recovers.
  7_815_294,
  // A leg that is being replaced is the last member, and is pulled and plugged again.
  7_771_886,
  // The log has failed, and `refresh` finds a former leg outside the table.
  7_772_168,
  // `leg replace` records the old leg as stale while the other leg is losing its copy of the log.
  7_772_251,
  // A leg is dropped while the letters of the suspended read device are being read.
  7_772_735,
  // A leg fails an fsync as a resync ends, and the daemon dies before it has read the letters.
  7_816_029,
  // A daemon restarts while it can read only a leg that has left.
  7_817_627,
  // A reload overtakes the table that puts a dead first leg last.
  1_700_934,
  // The founder of a cluster dies before it has recorded the legs.
  3_900_402,
  // All legs of a cluster fail, one after the other.
  3_012_385, 4_010_673,
  // A leg fails reads and recovers, and the other dies before the drop.
  3_730_117,
  // A held table acknowledges an fsync, and the leg that it replaces has writes in its cache.
  7_903_044, 7_903_302,
  // The last complete leg dies after a drop. The source of a forced start is pulled.
  7_900_599, 7_902_621,
  // A new leg fails before the daemon has read its label.
  7_700_042, 7_700_443,
  // A restarted daemon hears of a failed hot write only after the rebuild of that leg.
  5_920_001,
  // A disk is pulled and plugged again while a halt is cancelled.
  3_600_050,
  // A daemon dies before it answers a FLUSH, and the joining nodes begin to copy that region.
  3_650_476,
  // Another disk takes the number of a new leg just before the table is loaded.
  3_640_337,
  // A read meets a bad sector while hot extents cool, and reads go through the mirror.
  5_600_411,
  // A leg fails fsyncs during its rebuild, and works again.
  5_812_325,
  // A repair is due while a RESUME waits for the log device.
  5_823_423,
  // A table is loaded with a disk that the daemon is trying.
  1_980_305,
  // A daemon ends between loading a table and resuming it: to take a leg back, and to drop one.
  1_980_293, 5_822_705,
  // A node's fsync meets a lost cache: before an idle suspend, twice under one table, and while no daemon runs.
  504_808,
  509_124, 500_050,
  // A cluster drops a leg that has bad sectors, and takes it back.
  6_660_444,
  // A node that is cut off writes during a resync, before its fencing.
  4_660_080,
  // A node starts a labelled mirror with one leg, and another node joins with both.
  8_660_052,
  // A labelled mirror's only leg, or its first, fails while a cluster starts it.
  8_011_454, 8_012_132, 8_680_400, 8_681_638,
  // A leg fails before a reload, and is dropped after it.
  6_690_763,
  // A labelled leg is pulled while a cluster takes it back.
  8_680_393, 8_680_494,
  // A leg fails an fsync that the other answers late. A flush of the legs outlasts a suspend.
  685_535, 720_617,
  // A node loses its runtime state after a flush has failed there.
  833_595,
  // A shared leg is exchanged by hand: before a reconnect founds the log, and after a lost DTR.
  900_484, 901_107,
  // A table of another length reconnects while it is destroyed, and takes the log device from the live one.
  909_729,
  // The first of three legs is lost during a rebuild, and after a drop that met a restart.
  7_806_439, 7_860_078, 7_910_138,
  // A leg fails during the first start on another machine.
  7_920_172, 7_921_207,
  // A stale first leg dies, and a read could go to another stale leg.
  7_711_160,
  // A dead leg of a cluster is not taken for one with bad sectors.
  8_681_083,
  // During a leg's replacement the new disk fails, or the leg that is to stay.
  7_711_455, 8_720_108, 8_720_133,
  // A node starts with a stale leg beside a node that waits for its own. A witness fails during a drop.
  8_720_386, 8_720_452,
  // A labelled leg fails one read of a mirror without direct reads.
  7_742_016,
  // The only complete leg with the log is pulled, and plugged again.
  7_743_518,
  // clusterd dies after it has loaded a table with a returning leg.
  8_732_209,
  // A leg loses its copy of the log just before a hand-over, and works again.
  7_750_436,
  // A node starts while the only daemon that knows of a lost cache is down.
  8_780_262,
  // The first two of three legs die while a cluster starts.
  8_782_861,
  // All legs fail during a replacement, and the held table acknowledges an fsync without the old leg.
  7_780_185,
  // The daemon dies between the record of a new table and the answer to its RESUME.
  7_981_046,
  // Power cuts interrupt the drop of a leg, and then its return.
  7_981_339,
  // The last member dies under a held table, and the operator forces a start.
  7_750_799,
  // The state of a core log is lost while the kernel holds a failed write, and has no request.
  13_440_298,
  // The log device is taken back while no leg works, and only the second leg recovers.
  13_112_507,
  // The first leg is pulled after a hot write, and the daemon sees the read device go during `down`.
  7_120_081,
  // The last leg fails writes of its log, and fsyncs. A cluster cannot read it for a moment after a crash.
  7_530_002, 7_530_005, 8_530_013,
  // The state is lost just after the end of a rebuild, and during one while no log can be read.
  7_641_131, 7_641_386,
  // The state is lost while the last leg fails an fsync, and its log cannot be read.
  11_515_018,
  // All daemons lose their state while a leg fails, and there is no witness.
  8_540_141, 8_540_098, 12_540_031,
  // A node without its state cannot read the log. A late RESUME revives a suspended table.
  8_641_065, 12_540_015, 12_540_167,
  // Only one of the nodes without state still has the pulled disk in its table.
  12_540_331,
  // A leg fails the first fsync of a table. The last leg fails one before a reload.
  10_540_001, 9_540_182,
  // The state is lost between the kernel's two queries for a write, and no log can be read.
  11_540_594, 11_543_019,
  // A hand-over follows a lost state. The next daemon finds only a dropped leg, or gets a late RESUME.
  12_541_338, 12_541_364,
  // A lost datagram delays the letters of a lone leg, or the end of a removed table.
  11_518_150, 11_518_136,
  // A replaced table reconnects while the next one reads the image, and its DTR is lost.
  11_535_787,
  // Two nodes reboot and found the log, while a write of the third is stalled.
  3_490_001,
  // A held table writes nothing that its stale leg has already.
  1_120_001,
  // Legs fail under a table without handle_errors.
  676_763, 677_204, 1_670_670, 1_670_807,
  // The daemon restarts under a held table whose first leg is dead.
  9_030_124,
  // The daemon is upgraded while a lone leg's writes wait for the witness.
  11_200_226,
  // The dropped leg and the witness return while such writes wait.
  11_220_154,
  // The first leg has lost its copy of the log. Then the other leg fails, the state is lost, and there is no witness.
  7_649_637,
  // The state is lost during a suspend, and the only complete leg is plugged again.
  11_547_718,
  // The first leg fails a read just before the reload of `leg replace`. The other leg stays a source.
  9_200_048,
  // The new disk of `leg replace` fails before its label is read, and the first of three legs has bad sectors.
  11_516_089,
  // A table begins whose first leg and target are dead. Its last leg serves the reads.
  7_696_193,
  // The only source is pulled behind a stale first leg. No read reaches the target.
  11_300_249,
  // The daemon is upgraded under a held table. The next table has both sources.
  7_516_124,
  // A target fails, and a request for the letters is lost.
  11_517_070,
  // All states and a leg are lost without a witness. The mirror becomes whole after a late reboot.
  12_549_639,
  // A leg is back when the lone table begins, and then the witness fails. Writes wait.
  11_551_056,
  // The state, a leg and the witness are lost. The third leg stays a source for the bad sector of the first.
  11_478_017,
  // The witness and the old leg fail during `leg replace`. No table without that leg acknowledges an fsync.
  7_647_142,
  // The witness fails during the drop of one of three legs. Then the new first leg dies.
  7_221_185, 11_224_160, 111_550_098,
  // A second leg fails while the drop of the first is recorded. The third stays complete through a power cut.
  11_570_887,
  // The state is lost, and only the target's copy of the log has a mark. The source takes no write without it.
  7_571_627,
  // The state, the first leg and the witness are lost. A read waits through a reload.
  7_570_322,
  // The state is lost between two queries for a write, and the source is back as another device.
  7_570_155,
  // The first of three legs dies while a cluster records the end of a rebuild. Direct reads go on.
  8_571_015,
  // A node grows the mirror and dies, while another starts it with the old length.
  8_437_025,
  // The writer's daemon and the first leg die during a resync. A read waits for the next writer.
  12_576_108,
  // A used disk misses its zeros, and the daemon dies. The next daemon drops that leg, and copies the region.
  11_574_057,
  // The mirror is removed as the rebuild of a third leg begins. Both sources stay complete.
  7_231_019,
  // A rebuild's target fails in a cluster, and then the first leg. Reads go on.
  12_527_019,
  // The last leg dies for good while a cluster drops the other. Only a forced start goes on.
  12_577_218,
  // The first leg dies during a rebuild while another node is absent. Reads go on.
  8_580_027,
  // clusterd dies after it has loaded the table that ends a halt, and that table reconnects.
  8_580_034,
  // A write waits for a source that only the table of `refresh` has.
  7_577_366,
  // All sources of a rebuild fail just after clusterd has tested them. No read reaches the target.
  8_585_026,
  // The first sector of the first leg goes bad just before a reload. It is rewritten.
  11_436_318,
  // A leg loses its cache during an upgrade, at the end of a table. The two others stay complete.
  11_436_147,
  // The resume of a growth outlasts the daemon's wait for the table lock. The drop of a leg does not undo it.
  11_435_920,
  // A node gives up its state for a donor that dies, and the sources fail. It takes part again after their repair.
  12_582_725,
  12_587_694,
  // A node without its state founds the log while a `two_node` cluster is split. Only one half writes the labels.
  12_525_377,
  // The ring changes while a founder reads the image. No second read overwrites the record that it writes.
  12_567_356,
  // A leg without a readable sector is dropped, and comes back with the regions that it missed.
  11_386_903,
  // A write meets a region that the failed target of a rebuild lacks. No read can reach that target.
  207_510_202, 208_510_020, 208_510_097,
  // The same after a lost state, on a node that cannot identify its pulled leg.
  212_510_084,
  // A used disk misses the copy for a first write, while the writer takes its mirror down or is halted.
  408_000_071, 408_650_822,
  // A table that is only loaded, or was replaced, reconnects beside the live one.
  113_401_796, 110_540_572,
  // The ring changes while a founder refuses its start.
  103_540_245,
  // A suspend waits for a busy worker, while a write waits for a failed target.
  512_511_074,
  // The first leg of a rebuild dies during a ring change. Reads go on.
  508_585_715,
  // All used disks fail the zeros for a first write, and recover.
  511_571_005,
  // The daemon misses a DTR, and the next table is held for the witness. Both sources stay complete.
  111_550_069,
  // A leg loses its cache in an fsync during a suspend, and its event comes late.
  811_422_287, 811_422_735, 1_108_401_248,
  // The witness changes while a leg leaves, and the disks move. Only one leg can start alone.
  807_702_927,
  // The last leg fails before its table begins, and then the first. The second serves the reads.
  807_551_661,
  // A daemon dies as it ends a halt. Then the first leg fails, also while the other daemon restarts.
  108_590_074, 108_590_125,
  // The pair splits while such a node's next daemon joins.
  1_008_590_921,
  // A leg is pulled during the search for its bad sectors. Unused regions stay unwritten.
  1_212_540_552,
  // A target fails before reads are direct: after a reload, a restart, a hand-over, and while hot extents cool.
  2_007_510_204,
  2_007_510_071, 2_011_510_217, 2_011_510_322,
  // No daemon sees the suspend before a leg returns, and that leg fails again. Both sources stay complete.
  2_011_510_223,
  // No daemon sees the reload of `leg replace`. The old log cleans nothing that the old leg has in its cache.
  2_211_000_090,
  // `refresh` comes just before a lone leg's first write waits for the witness.
  2_207_401_058,
  // Restarts repeat the query for such a write. The daemon does not take that for a suspend.
  2_311_000_159,
  // Daemons lose their state under a slow write of a rebuild. No copy overwrites it, and no hint lets another pass.
  108_595_034,
  108_595_022,
  // Legs return while halted nodes await their reloads, and a daemon restarts. What the legs lack is out of sync.
  108_595_059,
  108_595_007,
  // The first leg fails reads while a reload stalls, and the daemon restarts. The other source stays complete.
  211_595_155,
  // The end check of a drop finds no daemon. The survivors are equal, and stay complete.
  2_611_595_118,
  // A node's table has a pulled disk, and the group has no directive. No write reaches an uncopied region.
  2_608_595_138,
  // The writer's mirror is taken down as its first leg is pulled. It finds the log on the leg that came last.
  2_708_000_032,
  // A leg fails a first mark, or its join, and works again in time for the write.
  107_500_003, 108_500_002, 2_911_520_004, 3_012_500_061,
  // clusterd loses its state under the table of a forced start.
  2_912_500_025,
  // A used disk misses a first mark, and two daemons die before its drop. The region stays dirty.
  3_111_505_181,
  // A leg is pulled while the mirror is taken down, and loses its cache. It is not the source of the next start.
  3_412_000_113,
  107_504_041, 108_504_065,
  // The writer's last flush meets a lost cache, and that node is back before the next directive. The leg is dropped.
  3_512_504_054,
  // The last node's flush meets a pulled leg while a lost node is unfenced. `down` waits for the drop.
  3_612_504_071,
  // A leg is pulled and plugged under a node whose daemon dies as another node starts. The start waits for its check.
  3_508_660_149,
  // The power is cut after a used disk has got the written bits of a first mark, and not the image. The region is copied.
  3_507_505_010,
  // The state is lost at the suspend of a drop. The old table's last write ends before its DTR and a hand-over.
  3_707_505_035,
  // The same, and the witness fails under the lone leg. Its writes wait.
  3_707_505_020,
  // The state is lost under a failed last leg, which works again between a retry of the log and a write.
  3_707_540_079,
  // The mirror is taken down during the RESUME of a reload. Its complete legs stay complete.
  3_707_570_034,
  // `up --from` gives up a region that only a diverged leg has written.
  3_707_550_002,
  // The state is lost in a rebuild, and the table is held. Its reads stay out of the mirror.
  3_711_520_043,
  // A node that has lost its state cannot identify its pulled first leg. It reads from the other source.
  3_812_595_002,
  // `refresh` comes while a restarted daemon repeats the write that waits for the witness.
  2_207_401_104,
  // The power is cut while a drop waits for the witness. `up` takes both legs.
  3_807_500_105,
  // The daemon dies in the RESUME of a bare rebuild. Both sources stay complete.
  4_001_401_025, 4_005_000_145,
  // A bare rebuild waits for fencing, and its first leg has a bad sector. The read waits for the copy.
  4_010_420_010,
  // A daemon dies after it has loaded a table without its failed log device. The next one clears that table.
  4_013_544_028,
  // Two rebooted nodes start the mirror while a third is cut off with a write. They wait for its fencing.
  4_002_000_130,
  // The next daemon cannot read the log of a rebuild whose writes are held. Reads stay out of the mirror.
  4_107_401_093,
  // A leg fails an fsync before the kernel's first full count, and the daemon restarts. That event is no sync event.
  4_200_000_354,
  // A daemon that has gone on alone restarts during the hand-over of the other.
  4_200_000_135,
  // All nodes die one by one, and a leg is pulled before the next start. Only what an fsync has covered is left.
  4_108_490_023,
  // The log device fails under the first founder. A later writer records the legs, which differ before their first copy.
  4_206_000_199,
  4_004_544_030,
  // The state is lost in the RESUME of `leg replace`, and the new leg's label cannot be read. No read goes there.
  4_311_520_100,
  // All legs of a held table fail reads, and its suspend lets a write pass. No "no" follows the "yes" for that write.
  4_407_700_239,
  // A last leg fails an fsync, and works again between a retry of the log and a first write.
  4_507_600_303,
  // The only complete leg is dead, and a leg that it left behind has the newest label. Only a forced start follows.
  4_507_700_119,
  // A cache is lost during a hand-over, with a write that is not acknowledged yet.
  4_611_000_384,
  // Legs are pulled during `down`, and the daemon loses its state. The leg that has stayed is the source.
  4_711_504_076,
  // A new leg's label cannot be read when its table begins, and the daemon loses its state.
  4_807_650_014,
  // A leg gets copies before it has the log, from a held table or the copier. Then a start is forced from it.
  5_107_570_016, 5_207_700_074, 5_207_700_172,
  // The same leg has missed a growth.
  5_307_420_053,
  // A leg with an unreadable label is taken for a missing leg that is back, and must get no first write.
  5_207_540_031,
  // The state is lost in a replacement, after the old leg has gone on alone. There is no witness.
  5_307_540_111,
  // A drop's load waits for the resume of the previous daemon's drop.
  5_307_500_003,
  // The read that wakes the kernel reaches a stale leg, while programs read directly.
  5_407_540_028,
  // A drop's suspend finds no daemon. The two legs that stay are equal, so both are complete.
  5_411_510_042,
  // A leg cannot read any region of a mirror that is still to grow, and counts as dead.
  5_511_420_003,
  // A read is under way when the node dies that has seen a leg lose its cache.
  5_000_000_438,
  // During `up`, a leg comes back under the device number of the witness.
  5_607_600_342,
  // Daemons die while they write the witness's file, and then the power is cut.
  5_707_505_075,
  // A rebuild's source is pulled while the table for its direct reads is loaded.
  5_711_595_080,
  // A cluster takes a leg back that fails its copy of the log, and then works again.
  5_912_530_021,
  // A daemon begins while its only peer is cut off. Then a leg dies and the peer is fenced. There is no witness.
  6_008_660_111,
  // Restarted daemons compare their state with the log, while one of them reads that again.
  6_108_505_018,
  // A new disk fails a flush, and is never added.
  6_108_690_063,
  // A lone leg's writes wait for the witness, and the daemon has lost its state.
  6_211_505_047,
  // A replaced leg dies before it has left, and the state is lost. Without a witness only a forced start helps.
  6_311_505_034,
  // A replaced leg is to be added again before it has left.
  6_407_505_066,
  // The state is lost before a lone leg's table has dropped the other leg, and the witness fails.
  6_707_540_075,
  // A leg fails one flush, and the daemon dies before it has dropped that leg.
  6_807_500_103,
  // The same for a write of the log, with a hand-over. Later the state is lost, and that leg dies.
  6_907_505_129,
  // The first leg fails a read, the daemon restarts before the reload, and then loses its state.
  7_111_520_008,
  // A stale leg without a current log gets another chance under a new table.
  7_108_595_007,
  // A node leaves while the ring forms twice. A leg is dead, and there is no witness.
  7_112_575_010,
  // A leg fails during a start. The witness fails too, and the table is held while the drop waits for its record.
  7_407_401_049,
  // A restarted node needs all legs as its proof, and only its next table has the new one.
  7_608_505_035,
  // The first leg has lost its copy of the log, and then becomes the only complete leg.
  7_708_585_005,
  // A node has the mirror up and no daemon, while the others found the log anew.
  8_208_593_024, 8_208_593_040, 8_208_593_119,
  // `up` is killed while it makes the witness's file. The power is cut later, and a leg is missing.
  8_507_000_200, 8_507_520_065,
  // A leg fails an fsync, and that node's daemon then loses its state during the halt.
  8_512_500_014,
  // Two nodes take the mirror down while the third is out of the group.
  8_512_504_007,
  // Without a witness: a leg dies, and the writer reboots before the other node has agreed on a ring.
  8_612_550_041,
  // A leg fails during `down`. The first leg has a bad sector in a dirty region, which the third leg can read.
  8_611_504_032,
  // The power is cut during `leg replace`, and the disks move away from their witness.
  8_711_000_236,
  // A leg loses its cache during a suspend, and the kernel's event comes after the daemon's flush.
  8_811_420_040,
  // A table with a stale first leg loses its state, while that leg and the complete one are unreadable.
  8_907_540_122,
  // Several threads of one kernel reconnect, and the last RESUME comes after the halt's suspend.
  9_012_505_020,
  // A daemon that has handed over is still testing its legs, and one has lost its cache.
  9_008_401_022,
  // The first leg of a bare cluster dies in a rebuild, and a node reads during the suspend, or out of the group.
  4_206_510_030,
  8_110_510_002,
  // The other source then fails a read of the copier, and works again.
  4_206_510_025,
  // Only a starting node is left for a drop, and the leg that would stay is dead.
  9_203_510_036,
  // A node that is halted for a growth loses its state, before or after the longer log is recorded.
  8_110_420_006, 9_210_420_061,
  // The founder's daemon dies before another node has its state. The reloads for that are still due at a later death.
  4_200_000_713,
  // A comparison after a restart meets a failed write of the third leg. The other two stay complete.
  9_409_510_556,
  // A bare table has a dead, stale leg first, and a pulled one last. Reads reach the leg between them.
  9_409_000_790,
  // The kernel reconnects for a table that is only loaded, beside the live one.
  9_409_000_721,
  // The last leg of a resync dies, and the state is lost. Its letter keeps reads away, so both others stay complete.
  9_309_000_035,
  // A restarted daemon is asked for the sync count by a replaced table.
  9_511_000_024,
  // A kernel without `handle_errors` writes one leg after a failed fsync. The daemon asks for a resync.
  9_501_000_542,
  // Such a kernel writes under a table that is refused for its stale first leg.
  9_601_000_190,
  // A node loses its state in a growth, and knows only the loaded table when the operator asks again.
  9_710_420_044,
  // A node loses its state during `up`, and the other node drops its first leg. The mirror opens after the reload.
  9_710_510_179,
  // A disk dies before a clustered mirror has ever started.
  9_703_000_265,
  // Without a witness: a node loses its group engine, its only peer crashes before it is back, and a leg dies.
  9_812_420_132,
  // A node loses its quorum after a bad sector on its first leg, and reads a region that is out of sync.
  9_710_420_060,
  // A table without `handle_errors` is refused, and replaced before any write. Nothing more is copied.
  9_901_000_071,
  // A new leg is pulled before its copy is flushed, and the kernel reconnects its `sync` table to a restarted daemon.
  10_013_000_115,
  // After a lost state the last of three legs fails its copy, and later the first fails too.
  10_009_420_010,
  // Both sources of a rebuild fail. The first is dead for good, and the second comes back.
  10_109_000_150,
  // Without a witness: two legs die, and one of three nodes reboots before the others have exchanged their hellos.
  10_012_000_033,
  // A loaded table reconnects before the live one, which has lost its state. A leg then fails under the live table.
  10_309_001_216,
  // The power is cut while a new leg is still empty. The first of two sources has a bad sector.
  10_409_002_478,
  // One of three legs is pulled while a table ends without its check. The first leg dies later.
  10_409_002_404,
  // The first leg fails a write while a replacement's table waits for the log device.
  10_413_000_778,
  // A last leg fails an fsync and then its marks. In the first two the runtime state is lost too.
  12_411_530_001, 12_411_530_093, 12_411_530_080,
  // Without a witness: the state is lost, and a leg is pulled before the log is read again.
  11_211_000_045,
  // The first leg dies while a replacement waits for the log device, and the record no longer tracks the legs.
  // In the second the runtime state is lost too.
  11_113_000_583,
  11_713_000_571,
  // A core log's first leg dies, the table is reloaded by hand, and the daemon dies in the suspend.
  11_101_000_361, 11_401_000_460,
  // So many legs are replaced under a log in memory that an image could not record all the missing ones.
  11_513_000_148,
  // The first leg dies during a replacement, and the daemon dies before it has recorded that.
  11_601_000_036,
  // A halted node loses its state and misses a growth. Its kernel reconnects while the other node grows again.
  11_912_420_057,
  // A cluster drops a leg, and the other dies before it has the record. Only a forced start helps.
  12_012_570_025,
  // A cluster's only source cannot read a region at its first write. The disks have old data.
  12_112_000_202,
  // A reload waits for the lock, while a failover loads a table whose writes wait for the witness.
  12_211_001_196,
  // After `down` and `up` a direct read fails, and the new read device has the event count of the old one.
  12_211_000_898,
  // The first and the last of three legs die, and a table that has lost its state is held.
  12_511_510_029,
  // A node is cut off in a reload, and founds the log while its first leg and the other daemon are away.
  12_612_000_124,
  // A leg reports its lost cache to one node, while an fsync of the other succeeds.
  12_712_000_708,
  // The daemon dies in a flush. The next one compares the legs, and the first has bad sectors.
  13_011_001_364,
  // A held table cannot compare a region of a stale leg, and writes it. That leg works again by then.
  11_101_000_739, 11_601_000_446,
  // A rebuild's sources have caught up, and the log of an older table is left over. Then the first leg dies.
  11_809_000_092,
  // The dead first leg of a table without `handle_errors` has failed only a read when the operator reloads.
  14_301_000_084,
  // Two nodes report different failed legs, and the operator replaces a dead one.
  14_403_000_809,
  // A refused table without `handle_errors` acknowledges a write, so the next one copies everything.
  14_001_000_141,
  // A fencing is confirmed while a member compares its state with the image.
  14_702_000_121,
  // The new disk of a `leg replace` is pulled before its wipe, and the old leg comes back.
  14_712_000_188,
  // A hand-written table founds a cluster with its stale leg last. That leg and the first are pulled.
  13_703_000_291,
  // Without failover: a daemon dies in a flush that loses a cache, and other nodes start before the legs are compared.
  14_700_000_113,
  // Without direct reads: bad sectors are rewritten, and later a leg can read nothing and still passes a flush.
  15_109_000_003,
  // A new log's device fails until its writer's mirror is being removed. Another node starts at that moment.
  15_204_000_267,
  // A leg fails an fsync, the kernel clears the region, and then the log device fails a FLUSH.
  15_500_000_205,
  // A node begins to join with the old legs. The other records a replacement, and crashes.
  15_604_000_001,
  // The last leg fails during a reload, and again in its rebuild. The first leg dies before reads are direct.
  14_709_000_313,
  // A daemon dies in the last flush of a suspend, which fails. The next one gets POSTSUSPEND before it has a state.
  15_700_000_183,
  // A cut-off node has an unwritten clear. The others write that region on one leg, and lose their states.
  15_800_001_783,
  // A new log's device fails each write of its record, until the only node's table is live.
  15_804_000_373,
  // A clear waits for the check of a node whose fsync has failed. That node's note goes before the ring changes.
  15_900_000_546,
  // Both daemons die with unwritten clears, and one continues alone.
  15_900_000_787,
  // The state is lost during a reload. A halt's suspend waits behind it, and the old table goes before the new is known.
  15_910_000_056,
  // A daemon dies in a failing flush. The next one gets the clear of a copied region before it has announced the copy.
  16_000_001_280,
  // While a copying node's daemon is down, another node joins, fails an fsync and crashes.
  16_000_039_197,
  // The only node freezes with a mark. Others begin the log, lose a cache, and leave no state.
  16_000_044_883,
  // Without failover the log device fails a mark. The region becomes work, and a suspend gives it up for a write.
  16_100_036_864,
  // A daemon dies in a suspend: after the last CLEAR, and twice before a growth.
  16_100_030_024, 16_000_015_817,
  // A frozen node writes late, and its daemon is gone by then.
  16_100_018_400,
  // The kernel ignores a failed FLUSH during a resync.
  16_202_000_481,
  // All legs fail, and one that is not the first works again.
  16_209_000_159,
  // A restarted daemon's SUSPENDED is queued when the next table is resumed.
  16_300_005_430,
  // A daemon dies with unannounced copies. An absent node returns, writes one leg, and leaves no state.
  16_300_008_788,
  // A core log's donor hands over while a joiner waits, and a third node is cut off.
  16_600_000_412,
  // The state is lost between the kernel's copy and its report, while a leg is due to lose its cache.
  16_700_001_737,
  // Without failover, a leg fails an fsync during a resync. Then the log device fails, and the table is resumed.
  16_700_000_507,
  // A core log is founded beside a node that has lost its state, and whose write is still under way.
  16_702_000_093,
  // All legs have failed. Two nodes keep starting the mirror while the operator replaces the dead one.
  16_803_079_191,
  // The first of three legs has a bad sector when another dies, and the log is in memory.
  16_801_573_857,
  // A dead daemon's load of a core log ends after the next daemon has taken the log device back.
  17_013_522_655,
  // The only member of a core log freezes with a write, and two new nodes begin another log.
  17_002_371_651,
  // The log device fails at the first start. The first resync is half done when an image without a record is written.
  17_104_007_377,
  // The record of a rebuild's end lands as its daemon dies, and the next daemon cannot read the log.
  17_113_027_446,
  // After a lost state the live table and a loaded one reconnect at once.
  17_209_013_452,
  // The daemon replaces a leg after its command was killed, and the other leg dies in that reload.
  17_507_114_012,
  // A fenced node's cached write is lost with a pulled disk. Only a node whose load hangs holds that disk.
  17_510_365_463,
  // The log is in memory. A rebuild ends during the drop of a target that has lost its cache.
  17_713_409_402,
  // A founder removes its table with a stale first leg, and then joins a node that cannot read the log.
  17_804_337_475,
  // A daemon hands over while it removes a refused table.
  17_904_461_905,
  // Two nodes start the mirror at once, after both were refused.
  18_112_544_455,
  // A founder without a dead leg has written half of its image when a node with a lower id joins.
  17_806_047_187,
  // A daemon dies during the load of a longer table, and gives the growth up. That table reconnects.
  18_210_430_659,
  // A killed command's change of legs still waits in the socket when the mirror looks whole.
  18_107_022_344,
  // Both legs fail. The node whose report had chosen the survivor leaves in the halt.
  18_310_136_785,
  // A clusterd copies a region, lets its kernel write there, and loses its state before the group hears of the copy.
  18_710_332_373,
  // A daemon loses its state while its table without a dead leg is loaded.
  18_713_180_724,
  // After a lost state one of three legs differs. The first dies in the rebuild.
  17_711_549_444,
  // After a lost state two of three labelled legs are gone, and there is no witness.
  17_111_415_477,
  // The first and the last leg die between the load of a table and its resume.
  11_701_001_030,
  // A daemon dies between the load and the resume of its reload.
  19_100_332_271,
  // A start finds only the anchor of an earlier one.
  19_208_337_045,
  // The last leg is pulled between the load of a table and its resume, and then the first.
  20_011_323_173,
];
