/* One read-only segment, which starts with the vDSO. The address is `VDSO` in protocol.rs. */
ENTRY(_start)
PHDRS { text PT_LOAD FLAGS(5); }
SECTIONS {
  . = 0x6e0000000000;
  .text : { KEEP(*(.vdso)) *(.text .text.* .ltext .ltext.* .rodata .rodata.* .lrodata .lrodata.*) } :text
  /DISCARD/ : { *(.eh_frame .eh_frame_hdr .note.*) }
}
