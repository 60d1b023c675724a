"""Each feature through each interface, beside a peer or a floor.

    sides.py   the inputs, knarr's servers and the peers
    rows.py    what each row does on each side
    table.py   takes turns, and ranks the ratios
"""
